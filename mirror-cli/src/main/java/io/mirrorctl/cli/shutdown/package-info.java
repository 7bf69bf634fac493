/**
 * The service that orders this host's shutdown among those of other hosts. See
 * docs/protocols/shutdown.md.
 */
@NullMarked
package io.mirrorctl.cli.shutdown;

import org.jspecify.annotations.NullMarked;
