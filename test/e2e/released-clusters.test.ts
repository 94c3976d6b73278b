import { describeReleasedCluster } from "../releases/released-clusters.ts";
import { outerReleasesWith } from "../releases/releases.ts";

for (const release of outerReleasesWith("cluster-stopped.tar.br")) describeReleasedCluster(release);
