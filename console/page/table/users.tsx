/** The list of a table's logins. ACL rules are user input, so they are rendered only as text. */

import type { TableRow, UserView } from "../../api/views.ts";
import { countOf, NOT_REPORTED } from "../core/format.ts";
import { Card, NoPassword, Notice } from "../parts/elements.tsx";
import { usePages } from "../parts/pages.tsx";

const PAGE_SIZE = 8;

export function Users({ table, users }: { table: TableRow; users: readonly UserView[] }) {
  const { shown, pager } = usePages(users, PAGE_SIZE);
  return (
    <Card title="Users" note={`The table's own login, and ${countOf(users.length, "user")}`}>
      {!table.hasPassword && (
        <div class="card-body">
          <Notice level="warning">
            This table has no password. Anybody who reaches a node can read and write all its keys
            {users.length > 0 && ", so its users restrict nobody"}. Set <code>passwordSecretRef</code> in the PikaTable,
            instead of <code>access</code>.
          </Notice>
        </div>
      )}
      <table class="grid stacked users">
        <thead>
          <tr>
            {["Login", "Defined by", "Rules"].map((heading) => (
              <th key={heading} scope="col">
                {heading}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          <tr>
            <Login name={table.name} isOpen={!table.hasPassword} />
            <td class="muted" data-label="Defined by">
              the table
            </td>
            <td class="fill muted" data-label="Rules">
              All keys and commands of the table
            </td>
          </tr>
          {shown.map(({ login, isDeclared, rules, isOpen }) => (
            <tr key={login}>
              <Login name={login} isOpen={isOpen} />
              <td class="muted" data-label="Defined by">
                {isDeclared ? "spec.users" : "ACL SETUSER"}
              </td>
              <td class="fill" data-label="Rules">
                {rules === null ? (
                  <span class="muted">{NOT_REPORTED}</span>
                ) : (
                  <code class="verbatim whole">{rules}</code>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {pager}
    </Card>
  );
}

function Login({ name, isOpen }: { name: string; isOpen: boolean }) {
  return (
    <th scope="row" class="login">
      {name} {isOpen && <NoPassword />}
    </th>
  );
}
