/** The Redis version and mode that a table reports. Clients use them to decide which commands to send. */

export interface ReportedTable {
  readonly isStandalone: boolean;
  readonly isRedis74: boolean;
}

/** The release of Redis whose commands and reply forms the table has. */
export function versionOf({ isRedis74 }: ReportedTable): string {
  return isRedis74 ? "7.4.1" : "7.0.15";
}

export function modeOf({ isStandalone }: ReportedTable): string {
  return isStandalone ? "standalone" : "cluster";
}
