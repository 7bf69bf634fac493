package io.mirrorctl.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.net.ResourceUsageLimiter;
import io.mirrorctl.net.ServerConnectionSettings;

/**
 * The resources that all connections of one iSCSI server share.
 *
 * @param little the unlimited memory budget for commands with little data
 * @param asked the memory budget for read data and solicited write data
 * @param unasked the memory budget for unsolicited write data
 * @param logins the quota of logins in progress
 * @param places the quota of sessions with a target
 * @param discoveries the quota of discovery sessions, which any initiator that connects may open
 * @param penalties the quota of initiators that are being delayed after a failed authentication
 */
record IscsiServerResources(
    Env env,
    IscsiConfig config,
    IscsiTargetLookup targets,
    PayloadMemoryLimiter little,
    PayloadMemoryLimiter asked,
    PayloadMemoryLimiter unasked,
    ResourceUsageLimiter extraThreads,
    ConnectionWatchdog watch,
    IscsiSessionRegistry sessions,
    ResourceUsageLimiter logins,
    ResourceUsageLimiter places,
    ResourceUsageLimiter discoveries,
    ResourceUsageLimiter penalties) {

  /**
   * The request limit per connection. The limit exceeds the command window to leave room for
   * immediate commands and for responses that are being sent.
   */
  private static final int REQUESTS = 2 * CommandWindow.SIZE + 64;

  /**
   * The limit on extra threads. The server approaches this limit only when requests are blocked in
   * a device.
   */
  private static final int THREADS = 2048;

  static IscsiServerResources of(IscsiConfig config, IscsiTargetLookup targets, Env env) {
    long asked = config.inFlightBytes() / 4 * 3;
    long unasked = config.inFlightBytes() - asked;
    return new IscsiServerResources(
        env,
        config,
        targets,
        new PayloadMemoryLimiter(Long.MAX_VALUE, Long.MAX_VALUE),
        new PayloadMemoryLimiter(asked, config.inFlightBytes() / 4),
        new PayloadMemoryLimiter(unasked, unasked),
        new ResourceUsageLimiter(THREADS),
        new ConnectionWatchdog(env),
        new IscsiSessionRegistry(env.ticker()),
        new ResourceUsageLimiter(config.logins()),
        new ResourceUsageLimiter(config.sessions()),
        new ResourceUsageLimiter(config.logins()),
        new ResourceUsageLimiter(config.logins()));
  }

  ServerConnectionSettings terms() {
    return new ServerConnectionSettings(env, watch, extraThreads, REQUESTS, config.stallLimit());
  }
}
