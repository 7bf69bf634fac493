/**
 * The RAID1 array: its members, their states, the data path and every change of the set of members.
 *
 * <p>This package contains the highest and the lowest layer of the array. The highest layer is the
 * facade: {@code MirrorArray}, which creates and connects all layers, and the classes that it
 * returns. The lowest layer is the contract: values, exceptions, and the interfaces to the cluster
 * ({@code ClusterPort} and {@code ArrayControl}). The layers in between are the packages below
 * {@code internal}. Each internal package uses only the contract and the packages that precede it
 * in this list:
 *
 * <ol>
 *   <li>{@code member}: one disk
 *   <li>{@code membership}: the set of members and its changes
 *   <li>{@code io}: the read and write path; start reading here
 *   <li>{@code metadata}: superblocks and bitmap slots
 *   <li>{@code assembly}: which disks form the array
 *   <li>{@code integrity}, {@code atomic} and {@code ownership}: checksums, atomic writes and
 *       ownership records, which do not use each other
 *   <li>{@code sync}: copying between members
 *   <li>{@code management}: adding disks and resizing
 *   <li>{@code lifecycle}: start and stop
 *   <li>{@code peer}: requests from other nodes
 * </ol>
 *
 * <p>A record such as {@code MembershipLayer} holds the components that a layer offers to higher
 * ones, and its factory method builds them from lower layers. These records only connect the array:
 * a component keeps the components that it uses, never a layer.
 */
package io.mirrorctl.core.array;
