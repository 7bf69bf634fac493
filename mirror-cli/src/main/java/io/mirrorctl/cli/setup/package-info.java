/**
 * The {@code setup} command, which writes ordinary configuration files and enables ordinary systemd
 * units.
 *
 * <p>{@code SetupPlanner} validates the request and returns the desired {@code HostSetupSettings}.
 * {@code HostConfigFileGenerator} renders those settings as files, and {@code HostConfigInstaller}
 * applies the difference to the host. {@code PoolPlanner} and {@code PoolPreparer} do the same for
 * pools. {@code OperatorEdits} carries the operator's own settings over into the new files.
 */
@NullMarked
package io.mirrorctl.cli.setup;

import org.jspecify.annotations.NullMarked;
