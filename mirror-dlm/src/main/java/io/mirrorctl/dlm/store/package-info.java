/**
 * The abstraction of ZooKeeper that the lock manager uses: versioned entries that several nodes
 * share.
 */
package io.mirrorctl.dlm.store;
