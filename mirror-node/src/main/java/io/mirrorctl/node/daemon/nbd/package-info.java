/**
 * Serves a node's arrays over NBD. {@link NbdFrontEnd} is the entry point. {@link LunNbdWriteGuard}
 * keeps NBD clients from writing to an array that is an iSCSI LUN, and {@code
 * NbdIscsiExclusionLock} extends that to the other nodes.
 */
package io.mirrorctl.node.daemon.nbd;
