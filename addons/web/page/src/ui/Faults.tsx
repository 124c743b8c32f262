// The fault menu of a target, and the badge of a fault on what it hits.
import { duration } from "../model/format";
import type { Fault, Role } from "../protocol";
import { injectFault } from "../state/actions";
import { hello } from "../state/live";
import { faults, inPast, shownTime } from "../state/view";
import { Command } from "./Command";
import { Icon } from "./Icon";
import { MenuItem, openMenu } from "./Menu";

function Offers({ menu, target }: { menu: Role | "pod"; target: string }) {
  const offers = hello.value?.offers[menu] ?? [];
  return (
    <>
      {inPast.value && <p class="muted">This is the past. Go to Live to inject a fault.</p>}
      {offers.length === 0 && <p class="muted">No faults are available.</p>}
      {offers.map((offer) => (
        <div class="offer" key={offer.kind + offer.options}>
          <MenuItem
            kind={offer.kind}
            title={offer.title}
            description={offer.description}
            disabled={inPast.value}
            onChoose={() => injectFault(offer.kind, target)}
          />
          <Command words={["fault", offer.kind, target]} options={offer.options} />
        </div>
      ))}
    </>
  );
}

export function openFaultMenu(event: Event, role: Role | "pod", target: string) {
  openMenu(event, `Inject a fault into ${target.replace(/^pod:/, "")}`, <Offers menu={role} target={target} />);
}

/** Empty for a fault without a known end. */
export function Countdown({ fault }: { fault: Fault }) {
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
