// A command with a button that copies it.
import { useRef, useState } from "preact/hooks";
import { shellCommand } from "../model/format";
import { via } from "../state/link";
import { hello } from "../state/live";

export function Command({ words, options = "" }: { words: string[]; options?: string }) {
  return <ShellLine text={shellCommand(via.value, words, options + (hello.value?.flags ?? ""))} />;
}

export function ShellLine({ text }: { text: string }) {
  const code = useRef<HTMLElement>(null);
  const [label, setLabel] = useState("Copy");
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setLabel("Copied");
    } catch {
      if (code.current) getSelection()?.selectAllChildren(code.current);
      setLabel("Selected");
    }
    setTimeout(() => setLabel("Copy"), 1500);
  };
  return (
    <span class="command">
      <code ref={code}>{text}</code>
      <button type="button" class="small" aria-label={`${label}: ${text}`} onClick={copy}>
        {label}
      </button>
    </span>
  );
}
