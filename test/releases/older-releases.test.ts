/**
 * Tests the nodes, clusters, archives and standbys of the releases that CI skips for lack of time. The nightly run includes this file.
 */

import { describeMixedVersions } from "./mixed-versions.ts";
import { describeReleasedArchive } from "./released-archives.ts";
import { describeReleasedCluster } from "./released-clusters.ts";
import { describeReleasedNode } from "./released-nodes.ts";
import { describeReleasedStandby } from "./released-standbys.ts";
import { middleReleasesWith, RELEASES, releasesWith } from "./releases.ts";

for (const release of RELEASES.slice(0, -1)) describeMixedVersions(release);
for (const release of middleReleasesWith("alone-killed.tar.br")) describeReleasedNode(release);
for (const release of releasesWith("cluster-stopped.tar.br").slice(0, -1)) describeReleasedCluster(release);
for (const release of middleReleasesWith("archive.tar.br")) describeReleasedArchive(release);
for (const release of middleReleasesWith("standby.tar.br")) describeReleasedStandby(release);
