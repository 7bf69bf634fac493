/**
 * The files of disk images, which an import reads and an export writes in the process of the
 * command rather than that of the node.
 */
@NullMarked
package io.mirrorctl.node.image;

import org.jspecify.annotations.NullMarked;
