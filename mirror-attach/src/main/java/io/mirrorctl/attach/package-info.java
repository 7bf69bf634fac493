/**
 * Attaches an array as a block device of this host. The device survives the loss of the nodes
 * through which it is reached.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.attach;

import org.jspecify.annotations.NullMarked;
