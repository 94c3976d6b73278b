/**
 * Values of `failover.detectionSeconds` for tests. With the default of 2 s, a node on a busy machine may count as failed: leaders
 * move, commands are refused, and an asynchronous table may lose writes. A killed process is detected at once with any value.
 */

export const PATIENT_DETECTION_SECONDS = 30;
/** The detection time for a test that pauses a node, and waits until the manager declares it failed. */
export const PAUSED_DETECTION_SECONDS = 8;
