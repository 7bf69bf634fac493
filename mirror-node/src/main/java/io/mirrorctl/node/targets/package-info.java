/**
 * The iSCSI targets of a node: which arrays are their logical units, which initiators may log in,
 * and which have.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.targets;
