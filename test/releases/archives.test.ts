import { describeReleasedArchive } from "./released-archives.ts";
import { releasesWith } from "./releases.ts";

for (const release of releasesWith("archive.tar.br")) describeReleasedArchive(release);
