/** Node names, each a link to its page. */

import { Fragment } from "preact";
import { nodeLink } from "../core/route.ts";

export function NodeLink({ name, isChip = false }: { name: string; isChip?: boolean }) {
  return (
    <a class={isChip ? "chip" : "node-name"} href={nodeLink(name)} title={name}>
      <bdi>{name}</bdi>
    </a>
  );
}

export function NodeLinks({ names }: { names: readonly string[] }) {
  return (
    <>
      {names.map((name, index) => (
        <Fragment key={name}>
          {index > 0 && ", "}
          <NodeLink name={name} />
        </Fragment>
      ))}
    </>
  );
}
