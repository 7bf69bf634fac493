package io.mirrorctl.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.net.ResourceUsageLimiter;
import io.mirrorctl.net.ServerConnectionSettings;

/**
 * The resources that all connections of one iSCSI server share.
 *
 * @param smallMemory the unlimited memory budget for commands with little data
 * @param solicitedMemory the memory budget for read data and solicited write data
 * @param unsolicitedMemory the memory budget for unsolicited write data
 * @param loginQuota the quota of logins in progress
 * @param sessionQuota the quota of sessions with a target
 * @param discoveryQuota the quota of discovery sessions, which any initiator that connects may open
 * @param authDelayQuota the quota of initiators that are being delayed after a failed
 *     authentication
 */
record IscsiServerResources(
    Env env,
    IscsiConfig config,
    IscsiTargetLookup targets,
    PayloadMemoryLimiter smallMemory,
    PayloadMemoryLimiter solicitedMemory,
    PayloadMemoryLimiter unsolicitedMemory,
    ResourceUsageLimiter extraThreads,
    ConnectionWatchdog watchdog,
    IscsiSessionRegistry sessions,
    ResourceUsageLimiter loginQuota,
    ResourceUsageLimiter sessionQuota,
    ResourceUsageLimiter discoveryQuota,
    ResourceUsageLimiter authDelayQuota) {

  /**
   * The request limit per connection. The limit exceeds the command window to leave room for
   * immediate commands and for responses that are being sent.
   */
  private static final int MAX_REQUESTS = 2 * CommandWindow.SIZE + 64;

  /**
   * The limit on extra threads. The server approaches this limit only when requests are blocked in
   * a device.
   */
  private static final int MAX_EXTRA_THREADS = 2048;

  static IscsiServerResources of(IscsiConfig config, IscsiTargetLookup targets, Env env) {
    long solicitedMemory = config.maxInFlightBytes() / 4 * 3;
    long unsolicitedMemory = config.maxInFlightBytes() - solicitedMemory;
    return new IscsiServerResources(
        env,
        config,
        targets,
        new PayloadMemoryLimiter(Long.MAX_VALUE, Long.MAX_VALUE),
        new PayloadMemoryLimiter(solicitedMemory, config.maxInFlightBytes() / 4),
        new PayloadMemoryLimiter(unsolicitedMemory, unsolicitedMemory),
        new ResourceUsageLimiter(MAX_EXTRA_THREADS),
        new ConnectionWatchdog(env),
        new IscsiSessionRegistry(env.ticker()),
        new ResourceUsageLimiter(config.maxLogins()),
        new ResourceUsageLimiter(config.maxSessions()),
        new ResourceUsageLimiter(config.maxLogins()),
        new ResourceUsageLimiter(config.maxLogins()));
  }

  ServerConnectionSettings connectionSettings() {
    return new ServerConnectionSettings(
        env, watchdog, extraThreads, MAX_REQUESTS, config.stallTimeout());
  }
}
