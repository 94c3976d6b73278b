/** What the operator was started with, as far as clusters depend on it. */

import type { OptionTable } from "../../../node/base/options.ts";

export interface OperatorSettings {
  readonly programVersion: string;
  /** The image of nodes and managers in clusters that name none. Its version is `programVersion`. */
  readonly image: string;
  readonly etcdImage: string;
  readonly clusterDomain: string;
  /** Whether pods leave their user and groups to the platform. */
  readonly omitsUserIds?: boolean | undefined;
  /** The start of each alert's `runbook_url`. */
  readonly runbookBaseUrl?: string | undefined;
  /** The options that `spec.nodes.config` may have, and those that are the operator's own. */
  readonly nodeOptions: OptionTable;
}
