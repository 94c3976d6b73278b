import { describeReleasedCluster } from "../releases/released-clusters.ts";
import { NEWEST_RELEASE } from "../releases/releases.ts";

describeReleasedCluster(NEWEST_RELEASE);
