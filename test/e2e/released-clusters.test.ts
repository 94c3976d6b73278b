import { describeReleasedCluster } from "../releases/released-clusters.ts";
import { RELEASES } from "../releases/releases.ts";

for (const release of RELEASES) describeReleasedCluster(release);
