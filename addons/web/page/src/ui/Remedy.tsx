// A remedy, with what is between backticks set as code. Not for sentences that quote logs, where a backtick is the user's text.
export function Remedy({ text }: { text: string }) {
  const parts = text.split(/`([^`]+)`/);
  return <p class="remedy">{parts.map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part))}</p>;
}
