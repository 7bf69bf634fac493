/**
 * The configuration, requests and responses of a node. Its components are in the subpackages, each
 * of which uses only those listed after it:
 *
 * <ul>
 *   <li>{@code process} wires the components together
 *   <li>{@code commands} executes the requests that arrive over the {@code control} socket
 *   <li>{@code status} reports over HTTP; {@code why} explains what is waiting
 *   <li>{@code health} computes the list of problems
 *   <li>{@code versions} finds out which build each service runs
 *   <li>{@code volumes} starts, changes and deletes volumes and their snapshots
 *   <li>{@code iscsi} serves arrays as LUNs
 *   <li>{@code nbd} serves arrays as NBD exports
 *   <li>{@code failover} decides which host runs the services of an array
 *   <li>{@code inventory} remembers arrays, nodes and disk servers
 *   <li>{@code arrays} starts and stops arrays
 *   <li>{@code disks} decides which disks belong to an array
 *   <li>{@code pools} finds and watches the pools
 *   <li>{@code events} and {@code meter} record events and measurements
 * </ul>
 */
package io.mirrorctl.node.daemon;
