/** The source and the target of an import, and the keys that their URLs cover. */

import type { Contents } from "../migration/checker.ts";
import { DATABASES, databaseOf, keyOf } from "./keys.ts";
import type { Place } from "./place.ts";
import { RIGHTS, type Rights, type User } from "./setup.ts";

export interface End {
  readonly place: Place;
  readonly user: User;
  readonly database: number | undefined;
  readonly host?: string;
}

export class Route {
  readonly source: End;
  readonly target: End;

  constructor(source: End, target: End) {
    this.source = source;
    this.target = target;
  }

  /** Whether neither URL names a database, so that each database is copied to the one with the same number. */
  get isWhole(): boolean {
    return this.source.database === undefined && this.target.database === undefined;
  }

  /** Whether the manual promises exit code 0 for this source and target, provided that no other client uses them. */
  get isSound(): boolean {
    const { source, target } = this;
    const hasRights = (side: "source" | "target") => (RIGHTS[this[side].user] as Rights).enoughFor.includes(side);
    const fits = target.place.limit === undefined && (this.isWhole || source.database !== undefined);
    return source.place !== target.place && fits && hasRights("source") && hasRights("target");
  }

  databasesOf(side: "source" | "target"): readonly number[] {
    return this.isWhole ? DATABASES : [this[side].database ?? 0];
  }

  keysOf(side: "source" | "target"): string[] {
    return this[side].place.keysIn(this.databasesOf(side));
  }

  /** Whether the import may change this key of the target. */
  readonly covers = (name: string): boolean => this.databasesOf("target").includes(databaseOf(name));

  readonly isAtRest = (name: string): boolean => !this.source.place.isLive(name) && !this.target.place.isLive(name);

  readonly nameInTarget = (name: string): string =>
    this.isWhole ? name : `${this.target.database ?? 0} ${keyOf(name)}`;

  /** Whether an application has written to the import's databases on this side throughout the step, without a pause. */
  hasSteadyWriter(side: "source" | "target"): boolean {
    const { writer } = this[side].place;
    return writer?.wasSteady === true && this.databasesOf(side).includes(writer.database);
  }

  /**
   * Returns the keys that a complete copy must have.
   * A source URL without a database covers all, even if the target URL names one.
   */
  async readWanted(): Promise<Contents> {
    const { place, database } = this.source;
    const isAsked = (name: string) => this.isAtRest(name) && (database === undefined || databaseOf(name) === database);
    const asked = [...(await place.read())].filter(([name]) => isAsked(name));
    return new Map(asked.map(([name, entry]) => [this.nameInTarget(name), entry]));
  }

  /** Creates the users, and returns the URLs of the source and the target. */
  async admit(): Promise<[string, string]> {
    const urlOf = async ({ place, user, host, database }: End) =>
      `${await place.admit(user, host)}${database === undefined ? "" : `/${database}`}`;
    return [await urlOf(this.source), await urlOf(this.target)];
  }
}
