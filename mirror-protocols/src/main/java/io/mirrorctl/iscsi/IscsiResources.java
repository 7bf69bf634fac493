package io.mirrorctl.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.ByteBudget;
import io.mirrorctl.net.ConnectionTerms;
import io.mirrorctl.net.ConnectionWatch;
import io.mirrorctl.net.Quota;

/**
 * What the connections of one server share.
 *
 * @param little memory for commands with little data, without a limit
 * @param asked memory for data that is read, or comes when it is asked for
 * @param unasked memory for data that comes with commands
 * @param logins unfinished ones
 * @param places for sessions with a target
 * @param discoveries places for other sessions: any initiator that connects may have one
 * @param penalties initiators that wait as they gave a wrong secret
 */
record IscsiResources(
    Env env,
    IscsiConfig config,
    Targets targets,
    ByteBudget little,
    ByteBudget asked,
    ByteBudget unasked,
    Quota extraThreads,
    ConnectionWatch watch,
    IscsiSessions sessions,
    Quota logins,
    Quota places,
    Quota discoveries,
    Quota penalties) {

  /** Beside the commands of the window there are immediate ones, and answers on their way. */
  private static final int REQUESTS = 2 * CommandWindow.SIZE + 64;

  /** Only requests that a device holds need so many. */
  private static final int THREADS = 2048;

  static IscsiResources of(IscsiConfig config, Targets targets, Env env) {
    long asked = config.inFlightBytes() / 4 * 3;
    long unasked = config.inFlightBytes() - asked;
    return new IscsiResources(
        env,
        config,
        targets,
        new ByteBudget(Long.MAX_VALUE, Long.MAX_VALUE),
        new ByteBudget(asked, config.inFlightBytes() / 4),
        new ByteBudget(unasked, unasked),
        new Quota(THREADS),
        new ConnectionWatch(env),
        new IscsiSessions(env.ticker()),
        new Quota(config.logins()),
        new Quota(config.sessions()),
        new Quota(config.logins()),
        new Quota(config.logins()));
  }

  ConnectionTerms terms() {
    return new ConnectionTerms(env, watch, extraThreads, REQUESTS, config.stallLimit());
  }
}
