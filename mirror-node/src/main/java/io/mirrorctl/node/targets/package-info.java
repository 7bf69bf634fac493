/**
 * Manages the iSCSI targets of a node: which arrays are mapped as their logical units, which
 * initiators may log in, and which initiators are logged in.
 */
package io.mirrorctl.node.targets;
