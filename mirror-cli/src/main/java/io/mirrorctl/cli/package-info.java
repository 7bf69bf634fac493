/** The entry point and the logging setup of the {@code mirrorctl} program. */
package io.mirrorctl.cli;
