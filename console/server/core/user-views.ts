/** A table's users as the page shows them. No password hash is copied. Pure. */

import { escapeBytes } from "../../../node/base/text/escape-bytes.ts";
import { parseStoredRules } from "../../../node/meta/acl/rules.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { UsersReply } from "../../../node/meta/api/users-api.ts";
import { loginOf } from "../../../node/meta/tables/table-users.ts";
import type { UserView } from "../../api/views.ts";
import { compareNames } from "./wording.ts";

/** @param reply undefined if the request for the rules failed. Users that ACL SETUSER created are then listed without rules. */
export function viewUsers(table: TableReply, reply: UsersReply | undefined): UserView[] {
  const users = reply?.users ?? [
    ...(table.spec.users ?? []).map(({ name, rules }) => ({ name, rules, isDeclared: true })),
    ...(table.dynamicUsers ?? []).map((name) => ({ name, rules: null, isDeclared: false })),
  ];
  return users
    .map(({ name, rules, isDeclared }): UserView => {
      const { isOn, isNoPass } = parseStoredRules(rules ?? "");
      const escaped = rules === null ? null : escapeBytes(Buffer.from(rules));
      return { login: loginOf(table.name, name), isDeclared, rules: escaped, isOpen: isOn && isNoPass };
    })
    .sort((a, b) => compareNames(a.login, b.login));
}
