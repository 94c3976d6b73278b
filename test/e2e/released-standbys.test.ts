import { describeReleasedStandby } from "../releases/released-standbys.ts";
import { NEWEST_RELEASE } from "../releases/releases.ts";

describeReleasedStandby(NEWEST_RELEASE);
