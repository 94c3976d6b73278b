/**
 * Tests the clusters, archives and standbys of the releases that CI skips for lack of time. The nightly run includes this file.
 */

import { describeMixedVersions } from "./mixed-versions.ts";
import { describeReleasedArchive } from "./released-archives.ts";
import { describeReleasedCluster } from "./released-clusters.ts";
import { describeReleasedStandby } from "./released-standbys.ts";
import { middleReleasesWith, RELEASES } from "./releases.ts";

for (const release of RELEASES.slice(0, -1)) describeMixedVersions(release);
for (const release of middleReleasesWith("cluster-stopped.tar.br")) describeReleasedCluster(release);
for (const release of middleReleasesWith("archive.tar.br")) describeReleasedArchive(release);
for (const release of middleReleasesWith("standby.tar.br")) describeReleasedStandby(release);
