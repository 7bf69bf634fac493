/**
 * The abstraction of ZooKeeper that the lock manager uses: versioned entries that several nodes
 * share.
 *
 * <p>API: {@link Bytes}. The rest may change in any release.
 */
package io.mirrorctl.dlm.store;
