// The entry point: reads the link, opens the stream and draws the page.
import { render } from "preact";
import { watchLink } from "./state/link";
import { followCluster } from "./state/live";
import { followScenes } from "./state/moment";
import { watchMoves } from "./state/motion";
import { App } from "./ui/App";

watchLink();
followCluster();
followScenes();
watchMoves();
const root = document.getElementById("app");
if (root) render(<App />, root);
