// The panel with the story of the selected pod.
import { useComputed } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";
import { podKey } from "../model/snapshot";
import type { Story } from "../protocol";
import { findTile } from "../state/motion";
import { play } from "../state/player";
import { type PodName, pollStory } from "../state/story";
import { inventory, pastTime, selectedPod } from "../state/view";
import { Command } from "./Command";
import { FaultBadges, openFaultMenu } from "./Faults";
import { useFocusWhileOpen } from "./focus";
import { Icon } from "./Icon";
import { Remedy } from "./Remedy";

const POLL_INTERVAL = 1500;
const LONGEST_TOTALS = 5;

function Details({ story }: { story: Story }) {
  return (
    <>
      <p class="sentence story-sentence">{story.sentence}</p>
      {story.remedies.map((remedy) => (
        <Remedy key={remedy} text={remedy} />
      ))}
      {story.output.length > 0 && (
        <>
          <h3>Last output</h3>
          <pre>{story.output.join("\n")}</pre>
        </>
      )}
      {story.totals.length > 0 && <h3>Where the time went</h3>}
      {story.totals.slice(0, LONGEST_TOTALS).map((total) => (
        <div class="total" key={total.label}>
          <span>{total.label}</span>
          <progress aria-label={`Share of ${total.label}`} value={total.share} />
          <span>{total.took}</span>
        </div>
      ))}
      <h3>Steps</h3>
      <ol class="story-scenes">
        {story.scenes.map((scene) => (
          <li key={scene.id} data-failed={scene.failed || undefined}>
            <span class="muted">{scene.at}</span>
            <strong>
              {scene.failed && <Icon name="failing" />}
              {scene.title} <span class="muted">{scene.process}</span>
            </strong>
            <span>{scene.took}</span>
            <p>{scene.sentence}</p>
          </li>
        ))}
      </ol>
    </>
  );
}

export function StoryPanel({ pod }: { pod: PodName }) {
  const key = podKey(pod);
  const at = pastTime.value;
  const exists = useComputed(() => inventory.value?.pods.has(key)).value;
  const panel = useRef<HTMLElement>(null);
  const [story, setStory] = useState<Story | null>(null);
  const [error, setError] = useState("");
  useFocusWhileOpen(panel, () => findTile(key));
  useEffect(() => {
    setStory(null);
    const show = (next: Story) => {
      setStory(next);
      setError("");
    };
    return pollStory({ ...pod, at }, POLL_INTERVAL, show, setError);
  }, [key, at]);

  const close = () => (selectedPod.value = null);
  return (
    <aside class="story" ref={panel} tabIndex={-1} aria-label={`Story of ${key}`} data-story={key}>
      <header>
        <h2>
          <span class="muted">{pod.namespace}/</span>
          {pod.name}
        </h2>
        <button type="button" class="plain" aria-label="Close the story" onClick={close}>
          <Icon name="close" />
        </button>
      </header>
      <div class="story-actions">
        <button
          type="button"
          class="primary"
          onClick={() => {
            close();
            play(pod, at);
          }}
        >
          <Icon name="play" />
          Play
        </button>
        {exists && at === undefined && (
          <button type="button" aria-haspopup="dialog" onClick={(event) => openFaultMenu(event, "pod", `pod:${key}`)}>
            <Icon name="fault" />
            Faults
          </button>
        )}
        <FaultBadges target={`pod:${key}`} />
      </div>
      <div class="story-body">
        {error && <p class="error-text">{error}</p>}
        {story ? <Details story={story} /> : !error && <p class="muted">Loading…</p>}
      </div>
      <Command words={["story", key]} />
    </aside>
  );
}
