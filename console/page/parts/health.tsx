/** The top of a view: its health in one sentence, and each problem with its remedy. */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Health, Problem } from "../../api/views.ts";
import { ActionButton } from "../actions/buttons.tsx";
import { countOf } from "../core/format.ts";
import { nodeLink, tableLink } from "../core/route.ts";
import { Prose } from "./elements.tsx";
import { Icon } from "./icon.tsx";

const FIRST_PROBLEMS = 4;
const FIRST_LINKS = 6;

export function HealthPanel(props: {
  health: Health;
  problems: readonly Problem[];
  facts: readonly string[];
  /** An extra label, such as "no password", at the end of the line that shows `facts`. */
  mark?: ComponentChildren;
  tools: ComponentChildren;
}) {
  const { health, problems } = props;
  const [isOpen, setOpen] = useState(false);
  const hidden = problems.length - FIRST_PROBLEMS;
  return (
    <section class="card" aria-label="Health">
      <div class={`health level-${health.level}`}>
        <span class="emblem">
          <Icon name={health.level} />
        </span>
        <div class="health-text">
          <p class="sentence" role="status">
            <Prose text={health.sentence} />
          </p>
          <p class="muted">
            {props.facts.join(" · ")} {props.mark}
          </p>
        </div>
        <div class="tools">{props.tools}</div>
      </div>
      {problems.length > 0 && (
        <ul aria-label="Problems">
          {(isOpen ? problems : problems.slice(0, FIRST_PROBLEMS)).map((problem, index) => (
            <ProblemRow key={index} problem={problem} />
          ))}
        </ul>
      )}
      {hidden > 0 && (
        <footer class="card-foot">
          <button type="button" class="link" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {isOpen ? "Show fewer problems" : `Show ${countOf(hidden, "more problem")}`}
          </button>
        </footer>
      )}
    </section>
  );
}

function ProblemRow({ problem }: { problem: Problem }) {
  const links = [
    ...problem.nodes.map((node) => ({ text: node, href: nodeLink(node) })).slice(0, FIRST_LINKS),
    ...problem.tables.map((table) => ({ text: table, href: tableLink(table) })).slice(0, FIRST_LINKS),
  ];
  return (
    <li class={`problem level-${problem.severity}`}>
      <Icon name={problem.severity} />
      <div>
        <p class="strong">
          <span class="unseen">{problem.severity}: </span>
          <Prose text={problem.title} />
        </p>
        {links.length > 0 && (
          <p class="chips">
            {links.map(({ text, href }) => (
              <a key={href} class="chip" href={href} title={text}>
                {text}
              </a>
            ))}
            {problem.nodes.length > FIRST_LINKS && <a href="#/">More nodes</a>}
            {problem.tables.length > FIRST_LINKS && <a href="#/tables">More tables</a>}
          </p>
        )}
        <p class="muted">
          <Prose text={problem.remedy} />
        </p>
      </div>
      {problem.action && <ActionButton action={problem.action} isSmall />}
    </li>
  );
}
