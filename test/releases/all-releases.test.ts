/** Opens every stored node, cluster, archive and standby of every release. CI opens a part of them. */

import { describeReleasedArchive } from "./released-archives.ts";
import { testKilledCluster, testStoppedCluster } from "./released-clusters.ts";
import { testKillsWhileOpening, testReleasedNode } from "./released-nodes.ts";
import { describeReleasedStandby } from "./released-standbys.ts";
import { RELEASES, releasesWith } from "./releases.ts";

for (const release of RELEASES) {
  testReleasedNode(release, "alone-stopped");
  testKillsWhileOpening(release);
  testStoppedCluster(release);
  testKilledCluster(release);
}
for (const release of releasesWith("alone-approximate.tar.br")) testReleasedNode(release, "alone-approximate");
for (const release of releasesWith("archive.tar.br")) describeReleasedArchive(release);
for (const release of releasesWith("standby.tar.br")) describeReleasedStandby(release);
