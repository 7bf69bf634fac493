/**
 * An array as a block device of this host, which outlives the nodes that it is reached by.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.attach;

import org.jspecify.annotations.NullMarked;
