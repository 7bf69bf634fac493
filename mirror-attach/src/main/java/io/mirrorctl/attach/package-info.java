/**
 * Attaches an array as a block device of this host. The device survives the loss of the nodes
 * through which it is reached.
 */
@NullMarked
package io.mirrorctl.attach;

import org.jspecify.annotations.NullMarked;
