/**
 * Pools, which are directories that hold the member files of volumes; see
 * docs/protocols/volumes.md. This package is not part of the API.
 */
@NullMarked
package io.mirrorctl.core.pool;

import org.jspecify.annotations.NullMarked;
