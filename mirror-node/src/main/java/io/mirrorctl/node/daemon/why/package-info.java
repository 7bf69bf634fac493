/**
 * Implements the {@code why} and {@code locks} commands. {@link LockAndWaitReportCollector}
 * collects everything that is waiting, and {@code WaitChainBuilder} determines the cause of each
 * wait.
 */
package io.mirrorctl.node.daemon.why;
