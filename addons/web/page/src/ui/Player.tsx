// The caption bar of the player: the current scene, all steps and the controls.
import { useEffect, useRef } from "preact/hooks";
import { findTile } from "../state/motion";
import { closePlayer, paused, playerError, position, scene, scenes, seek, togglePause } from "../state/player";
import { useFocusWhileOpen } from "./focus";
import { Icon } from "./Icon";
import { Marker } from "./Marker";
import { Sentence } from "./Sentence";

function onKeyDown(event: KeyboardEvent) {
  const target = event.target as HTMLElement;
  if (event.defaultPrevented || event.altKey || event.ctrlKey || event.metaKey || target.matches("input, select")) return;
  if (event.key === "ArrowLeft") seek(position.value - 1);
  else if (event.key === "ArrowRight") seek(position.value + 1);
  else if (event.key === " " && !target.matches("button:not([data-scene])")) togglePause();
  else return;
  event.preventDefault();
}

function Steps() {
  const list = useRef<HTMLOListElement>(null);
  useEffect(() => {
    list.current?.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [position.value]);
  return (
    <ol class="steps" ref={list} aria-label="Steps">
      {scenes.value.map((step, index) => (
        <li key={step.id}>
          <button
            type="button"
            data-scene={step.id}
            data-done={index < position.value || undefined}
            data-failed={step.failed || undefined}
            aria-current={index === position.value ? "step" : undefined}
            tabIndex={index === position.value ? 0 : -1}
            onClick={() => seek(index)}
          >
            <strong>
              {step.failed && <Icon name="failing" />}
              {step.title}
            </strong>
            <span>{step.took}</span>
          </button>
        </li>
      ))}
    </ol>
  );
}

function Caption({ pod }: { pod: string }) {
  const current = scene.value;
  if (!current) return <p>{playerError.value || `Waiting for the first recorded step of ${pod}…`}</p>;
  return (
    <>
      <div class="caption-title" data-failed={current.failed || undefined}>
        <h2 data-scene-title>{current.title}</h2>
        {current.took && <strong data-scene-took>took {current.took}</strong>}
        {current.failed && <span class="error-text">Failed</span>}
        <span class="muted">
          {[current.process, `at ${current.at}`, `step ${position.value + 1} of ${scenes.value.length}`, pod]
            .filter(Boolean)
            .join(" · ")}
        </span>
      </div>
      <p>
        <Sentence text={current.sentence} /> {playerError.value && <span class="error-text">{playerError.value}</span>}
      </p>
    </>
  );
}

/** `pod` is `NAMESPACE/NAME`. */
export function Player({ pod }: { pod: string }) {
  const pauseButton = useRef<HTMLButtonElement>(null);
  useFocusWhileOpen(pauseButton, () => findTile(pod) ?? document.querySelector("[data-demo]"));
  useEffect(() => {
    document.addEventListener("keydown", onKeyDown);
    return () => document.removeEventListener("keydown", onKeyDown);
  }, []);
  return (
    <section class="player" aria-label="Player" data-player={pod}>
      <div class="caption" aria-live="polite">
        <Caption pod={pod} />
      </div>
      <div class="player-controls">
        <button type="button" aria-label="Previous step" title="Previous step (←)" onClick={() => seek(position.value - 1)}>
          <Icon name="previous" />
        </button>
        <button type="button" class="primary" ref={pauseButton} title="Space" onClick={togglePause}>
          <Icon name={paused.value ? "play" : "pause"} />
          {paused.value ? "Play" : "Pause"}
        </button>
        <button type="button" aria-label="Next step" title="Next step (→)" onClick={() => seek(position.value + 1)}>
          <Icon name="next" />
        </button>
        <button type="button" class="plain" aria-label="Close the player" title="Close (Escape)" onClick={closePlayer}>
          <Icon name="close" />
        </button>
      </div>
      <Steps />
      {scene.value && <Marker scene={scene.value} number={position.value + 1} />}
    </section>
  );
}
