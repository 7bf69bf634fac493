/**
 * The entry point and the logging setup of the {@code mirrorctl} program.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli;
