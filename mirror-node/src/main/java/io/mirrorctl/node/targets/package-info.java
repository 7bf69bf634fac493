/**
 * Manages the iSCSI targets of a node: which arrays are mapped as their logical units, which
 * initiators may log in, and which initiators are logged in.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.targets;
