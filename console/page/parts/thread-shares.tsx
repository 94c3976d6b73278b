/** Shares of the command thread's time, by table or by node. */

import type { ThreadShareView } from "../../api/views.ts";
import { NOT_REPORTED } from "../core/format.ts";
import { nodeLink, tableLink } from "../core/route.ts";
import { Card, Empty, Share } from "./elements.tsx";
import { usePages } from "./pages.tsx";

const PAGE_SIZE = 5;

export function ThreadShares(props: {
  by: "Table" | "Node";
  /** null: not reported. */
  shares: readonly ThreadShareView[] | null;
  note?: string;
}) {
  const { by, shares } = props;
  const { shown, pager } = usePages(shares ?? [], PAGE_SIZE);
  const linkOf = by === "Table" ? tableLink : nodeLink;
  return (
    <Card title="Share of the thread" note={props.note}>
      {shares === null && <Empty title={NOT_REPORTED} />}
      {shares?.length === 0 && <Empty title={by === "Table" ? "No table is using the thread" : "No node is up"} />}
      {shown.length > 0 && (
        <table class="grid">
          <thead>
            <tr>
              <th scope="col">{by}</th>
              <th scope="col" class="number">
                Last 10 s
              </th>
            </tr>
          </thead>
          <tbody>
            {shown.map(({ name, share }) => (
              <tr key={name}>
                <th scope="row" class="fill">
                  <a href={linkOf(name)} title={name}>
                    {name}
                  </a>
                </th>
                <td class={share ? "number" : "number muted"}>
                  {share === null ? NOT_REPORTED : <Share share={share} />}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {pager}
    </Card>
  );
}
