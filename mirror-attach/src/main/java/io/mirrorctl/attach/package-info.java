/**
 * An array as a block device of this host, which outlives the nodes that it is reached by.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.attach;
