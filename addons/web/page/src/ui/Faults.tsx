// The fault menu of a target, and the badge of a fault on what it hits.
import { useState } from "preact/hooks";
import { duration } from "../model/format";
import type { Fault, Offer, Role } from "../protocol";
import { injectFault } from "../state/actions";
import { hello, simulated } from "../state/live";
import { faults, inPast, shownTime } from "../state/view";
import { Command } from "./Command";
import { moveFocus } from "./focus";
import { Icon } from "./Icon";
import { closeMenu, openMenu } from "./Menu";

/** The command below the buttons is that of the button which was pointed at last. */
function OfferItem({ offer, target }: { offer: Offer; target: string }) {
  const [options, setOptions] = useState(offer.options);
  const choice = (untilHealed: boolean) => {
    const showCommand = () => setOptions(untilHealed ? " --until-healed" : offer.options);
    return {
      disabled: inPast.value,
      onFocus: showCommand,
      onPointerEnter: showCommand,
      onKeyDown: (event: KeyboardEvent) => moveFocus(event, ".offer > button"),
      onClick: () => {
        closeMenu();
        void injectFault(offer.kind, target, untilHealed);
      },
    };
  };
  return (
    <div class="offer">
      <button type="button" data-kind={offer.kind} {...choice(false)}>
        <Icon name="fault" />
        {offer.title}
      </button>
      {offer.untilHealed && (
        <button type="button" data-until-healed={offer.kind} aria-label={`${offer.kind} until I heal it`} {...choice(true)}>
          Until I heal it
        </button>
      )}
      <p class="muted">{offer.description}</p>
      <Command words={["fault", offer.kind, target]} options={options} />
    </div>
  );
}

function Offers({ menu, target }: { menu: Role | "pod"; target: string }) {
  if (simulated.value) return <p class="muted">This simulated run is over, so no fault can be injected.</p>;
  const offers = hello.value?.offers[menu] ?? [];
  return (
    <>
      {inPast.value && <p class="muted">This is the past. Go to Live to inject a fault.</p>}
      {offers.length === 0 && <p class="muted">No faults are available.</p>}
      {offers.map((offer) => (
        <OfferItem key={offer.kind + target} offer={offer} target={target} />
      ))}
    </>
  );
}

export function openFaultMenu(event: Event, role: Role | "pod", target: string) {
  openMenu(event, `Inject a fault into ${target.replace(/^pod:/, "")}`, <Offers menu={role} target={target} />);
}

/** Empty for a fault without a known end. */
export function Countdown({ fault }: { fault: Fault }) {
  if (fault.untilHealed) return <span data-countdown>until healed</span>;
  return <span data-countdown>{fault.until > fault.from && `${duration(fault.until - shownTime.value)} left`}</span>;
}

export function FaultBadges({ target }: { target: string }) {
  const active = faults.value.filter((fault) => fault.targets.includes(target));
  if (active.length === 0) return null;
  return (
    <span class="badges">
      {active.map((fault) => (
        <span class="badge" key={`${fault.label} ${fault.from}`} data-fault={fault.kind} title={fault.label}>
          <Icon name="fault" />
          {fault.kind} <Countdown fault={fault} />
        </span>
      ))}
    </span>
  );
}
