// The caption bar of the player: the current scene, all steps and the controls.
import { useEffect, useRef } from "preact/hooks";
import { momentError } from "../state/moment";
import { findTile } from "../state/motion";
import { closePlayer, paused, playedDeployment, playerError, position, scene, scenes, seek, togglePause } from "../state/player";
import { useFocusWhileOpen } from "./focus";
import { Icon } from "./Icon";
import { Marker } from "./Marker";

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
            <span>{step.snapshot ? step.at : step.took}</span>
          </button>
        </li>
      ))}
    </ol>
  );
}

function Caption({ object }: { object: string }) {
  const current = scene.value;
  if (!current && playedDeployment.value) return <p>The demo begins when all pods of Deployment {object} are ready…</p>;
  if (!current) return <p>{playerError.value || `Waiting for the first recorded step of ${object}…`}</p>;
  return (
    <>
      <div class="caption-title" data-failed={current.failed || undefined}>
        {current.failed && <Icon name="failing" />}
        <h2 data-scene-title>{current.title}</h2>
        {current.took && <strong data-scene-took>took {current.took}</strong>}
        <span class="muted">
          {[current.process, `at ${current.at}`, `step ${position.value + 1} of ${scenes.value.length}`, object]
            .filter(Boolean)
            .join(" · ")}
        </span>
      </div>
      <p>
        {current.sentence} <span class="error-text">{playerError.value || momentError.value}</span>
      </p>
    </>
  );
}

/** `object` is `NAMESPACE/NAME`. */
export function Player({ object }: { object: string }) {
  const pauseButton = useRef<HTMLButtonElement>(null);
  useFocusWhileOpen(pauseButton, () => findTile(object) ?? document.querySelector("[data-demo]"));
  useEffect(() => {
    document.addEventListener("keydown", onKeyDown);
    return () => document.removeEventListener("keydown", onKeyDown);
  }, []);
  return (
    <section class="player" aria-label="Player" data-player={object}>
      <div class="caption" aria-live="polite">
        <Caption object={object} />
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
