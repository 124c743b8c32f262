// The page as a whole, or the screen that asks for the link.
import { useEffect } from "preact/hooks";
import { podKey } from "../model/snapshot";
import { RaftView } from "../raft/RaftView";
import { refused, token } from "../state/link";
import { closePlayer, playedDeployment } from "../state/player";
import { freshnessState, playedKey, selectedPod } from "../state/view";
import { Activity } from "./Activity";
import { Command } from "./Command";
import { ControlPlane } from "./ControlPlane";
import { Headline } from "./Headline";
import { Menu } from "./Menu";
import { Player } from "./Player";
import { Problems } from "./Problems";
import { StoryPanel } from "./StoryPanel";
import { Timeline } from "./Timeline";
import { Toolbar } from "./Toolbar";
import { TopBar } from "./TopBar";
import { Workloads } from "./Workloads";

function closeOnEscape(event: KeyboardEvent) {
  if (event.key !== "Escape") return;
  if (selectedPod.value) selectedPod.value = null;
  else closePlayer();
}

function LinkNeeded() {
  return (
    <main class="link-needed" data-link-needed>
      <img src="/icon.svg" alt="" width="56" height="56" />
      <h1>{refused.value ? "The token in this link is not valid" : "This page needs a link with a token"}</h1>
      <p>This command prints the link:</p>
      <Command words={["open"]} />
    </main>
  );
}

function Cluster() {
  useEffect(() => {
    document.addEventListener("keydown", closeOnEscape);
    return () => {
      document.removeEventListener("keydown", closeOnEscape);
      closePlayer();
    };
  }, []);
  const pod = selectedPod.value;
  const played = playedDeployment.value || playedKey.value;
  return (
    <div class="page" data-freshness={freshnessState.value}>
      <TopBar />
      <main>
        <div class="left">
          <Headline />
          <Toolbar />
          <Problems />
          <Workloads />
        </div>
        <ControlPlane />
        {pod && <StoryPanel key={podKey(pod)} pod={pod} />}
      </main>
      <footer>
        <Activity />
        {played && <Player key={played} object={played} />}
        <Timeline />
      </footer>
      <Menu />
      <RaftView />
    </div>
  );
}

export function App() {
  return token.value && !refused.value ? <Cluster /> : <LinkNeeded />;
}
