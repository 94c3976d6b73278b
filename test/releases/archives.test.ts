import { describeReleasedArchive, testLatestMoment } from "./released-archives.ts";
import { NEWEST_RELEASE, releasesWith } from "./releases.ts";

// The oldest archive lacks every later field, and the newest has them all. all-releases.test.ts has the others.
testLatestMoment(releasesWith("archive.tar.br")[0] as string);
describeReleasedArchive(NEWEST_RELEASE);
