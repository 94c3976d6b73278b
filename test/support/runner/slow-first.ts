/**
 * Starts the slowest test files first. In a fresh clone, vitest knows no durations and starts with the largest files.
 * A short file that runs for minutes would then come last, and keep one worker busy after the others have finished.
 */

import { BaseSequencer, type TestSpecification } from "vitest/node";

const SHORT_AND_SLOW =
  /test\/(e2e\/(mixed-versions|released-clusters)|sweep\/(kills|rest)|sim\/(cluster|consistent|synchronous|stories)|releases\/(released-nodes|archives|all-releases))\.test\.ts$/;

export class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSlow = ({ moduleId }: TestSpecification) => SHORT_AND_SLOW.test(moduleId);
    const byProject = Map.groupBy(await super.sort(files), ({ project }) => project.name);
    return [...byProject.values()].flatMap((own) => [...own.filter(isSlow), ...own.filter((file) => !isSlow(file))]);
  }
}
