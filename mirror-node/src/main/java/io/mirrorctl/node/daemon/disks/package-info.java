/**
 * Which disks are an array's.
 *
 * <p>{@link Disks} opens a disk by its name, and {@link DiskSearch} reads what is on disks. {@link
 * DiskCatalog} knows where to look, from the configuration ({@link StartupArrays}) and from the
 * node's notes ({@link LastDisks}). From one look {@link ArrayDecision} chooses the disks of an
 * array, or refuses. Two steps may come before it, and only write its request: {@link ScanDecision}
 * for the arrays of a scan, and {@link Reassembly} for an array that comes back by itself.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.disks;
