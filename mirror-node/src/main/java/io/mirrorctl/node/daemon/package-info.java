/**
 * What a node is configured with, is asked, and answers. Its parts are in the packages below this
 * one; each uses only those after it:
 *
 * <ul>
 *   <li>{@code process} puts the parts together
 *   <li>{@code commands} does what is asked over the {@code control} socket
 *   <li>{@code status} reports over HTTP; {@code why} explains what waits
 *   <li>{@code health} computes the list of problems
 *   <li>{@code iscsi} serves arrays as LUNs
 *   <li>{@code nbd} serves arrays as NBD exports
 *   <li>{@code inventory} remembers arrays, nodes and disk servers
 *   <li>{@code arrays} starts and stops arrays
 *   <li>{@code disks} decides which disks are an array's
 *   <li>{@code events} and {@code meter} record what happens
 * </ul>
 *
 * <p>API: {@link Health}, {@link Problem}, {@link Severity}, {@link NodeConfig}, {@link
 * ScanConfig}, {@link TargetConfig}, {@link WantedArray}, {@link NodeRequest.Assemble}, {@link
 * HttpAddress}, {@link ArrayDetail}, {@link SyncState}, {@link DiskChange} and {@link NodeEvent}.
 * The rest may change in any release.
 */
package io.mirrorctl.node.daemon;
