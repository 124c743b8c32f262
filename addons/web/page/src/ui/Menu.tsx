// The one open menu: a modal dialog beside the button that opened it.
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { moveFocus } from "./focus";

const MARGIN = 8;

const menu = signal<{ anchor: HTMLElement; title: string; content: ComponentChildren } | null>(null);

export function openMenu(event: Event, title: string, content: ComponentChildren) {
  const anchor = event.currentTarget as HTMLElement;
  // Safari does not focus a clicked button, and the dialog returns the focus to what had it.
  anchor.focus();
  menu.value = { anchor, title, content };
}

export const closeMenu = () => document.querySelector<HTMLDialogElement>("dialog.menu")?.close();

/** Below the anchor if it fits, else beside it. */
function place(dialog: HTMLElement, anchor: DOMRect) {
  const { offsetWidth: width, offsetHeight: height } = dialog;
  const below = anchor.bottom + MARGIN + height < innerHeight;
  const beside = anchor.left > width + MARGIN ? anchor.left - width - MARGIN : anchor.right + MARGIN;
  const clamp = (value: number, most: number) => `${Math.max(MARGIN, Math.min(value, most - MARGIN))}px`;
  dialog.style.left = clamp(below ? anchor.left : beside, innerWidth - width);
  dialog.style.top = clamp(below ? anchor.bottom + MARGIN : anchor.top, innerHeight - height);
}

export function Menu() {
  const dialog = useRef<HTMLDialogElement>(null);
  const open = menu.value;
  useLayoutEffect(() => {
    if (!open || !dialog.current) return;
    dialog.current.showModal();
    place(dialog.current, open.anchor.getBoundingClientRect());
  }, [open]);
  return (
    <dialog
      ref={dialog}
      class="menu"
      aria-label={open?.title}
      onClose={(event) => {
        if (!event.currentTarget.open) menu.value = null;
      }}
      onClick={(event) => event.target === event.currentTarget && closeMenu()}
      onKeyDown={(event) => event.stopPropagation()}
    >
      <div class="menu-body">
        <h2>{open?.title}</h2>
        {open?.content}
      </div>
    </dialog>
  );
}

interface MenuItemProps {
  kind: string;
  title: string;
  description: string;
  onChoose: () => void;
}

export function MenuItem({ kind, title, description, onChoose }: MenuItemProps) {
  return (
    <button
      type="button"
      class="menu-item"
      data-kind={kind}
      onKeyDown={(event) => moveFocus(event, ".menu-item")}
      onClick={() => {
        closeMenu();
        onChoose();
      }}
    >
      <strong>{title}</strong> <span>{description}</span>
    </button>
  );
}
