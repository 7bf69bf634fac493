package io.mirrorctl.node.targets;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.IscsiName;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;

/**
 * Presents a node's targets to initiators during discovery and login, and reports refused logins
 * and lost sessions.
 *
 * <p>Threading: may be used from any thread.
 */
final class TargetLoginHandler implements IscsiTargetLookup {
  private static final String NO_LEASE =
      "ZooKeeper has not renewed this node's lease, so other nodes may serve its targets by now";

  private final TargetRegistry registry;

  /**
   * The reporter for refused logins. Refused logins and lost sessions are rate-limited separately,
   * so that a flood of one kind does not hide the other.
   */
  private final RateLimitedReporter refusals;

  private final RateLimitedReporter losses;

  TargetLoginHandler(TargetRegistry registry, NodeTargetManager.LoginListener report, Env env) {
    this.registry = registry;
    this.refusals = new RateLimitedReporter(report::onLoginRefused, "logins were refused", env);
    this.losses = new RateLimitedReporter(report::onSessionLost, "sessions were lost", env);
  }

  /**
   * Returns the address in the form that is advertised to initiators. A wildcard address is
   * advertised without a host, so the initiator uses the address at which it reached the portal.
   */
  static String advertisedAddress(Endpoint address) {
    return address instanceof Endpoint.Tcp(String host, int port)
            && InetAddresses.isInetAddress(host)
            && InetAddresses.forString(host).isAnyLocalAddress()
        ? ":" + port
        : address.toString();
  }

  @Override
  public List<Offer> offersFor(String initiator) {
    String name;
    try {
      name = IscsiName.ofInitiator(initiator);
    } catch (IllegalArgumentException e) {
      return List.of();
    }
    var offers = new ArrayList<Offer>();
    for (ServedTargets servedSet : registry.served().toList()) {
      servedSet
          .portalSet()
          .ifPresent(portalSet ->
              servedSet
                  .all()
                  .forEach(
                      target -> offer(target.record(), portalSet, name).ifPresent(offers::add)));
    }
    return List.copyOf(offers);
  }

  @Override
  public Optional<String> outage() {
    return registry.hasLease() ? Optional.empty() : Optional.of(NO_LEASE);
  }

  @Override
  public boolean isTemporarilyUnavailable(String target, String initiator) {
    return registry.servedSetOf(target).flatMap(ServedTargets::portalSet).isEmpty()
        && registry
            .localRecord(target)
            .or(() -> registry.inCluster(target))
            .flatMap(record -> record.entryFor(initiator))
            .isPresent();
  }

  private Optional<Offer> offer(
      TargetRecord target, ServedTargets.PortalSet portalSet, String initiator) {
    Optional<TargetRecord.Initiator> entry = target.entryFor(initiator);
    if (entry.isEmpty()) {
      return Optional.empty();
    }
    if (registry.chapPolicy().locksOut(entry.get())) {
      refusals.report(
          initiator,
          "cannot log in to %1$s without a CHAP secret; to generate one, run: mirrorctl target allow %1$s %2$s"
              .formatted(target.name(), ShellQuoter.quote(entry.get().name())));
      return Optional.empty();
    }
    try {
      return Optional.of(
          new Offer(
              target.name(),
              portalSet.group(),
              portalSet.portals().get(),
              ChapSecretReader.of(entry.get())));
    } catch (IOException e) {
      refusals.report(
          initiator,
          "not allowed to log in to %s: %s".formatted(target.name(), CommandFailure.of(e).text()));
      return Optional.empty();
    }
  }

  @Override
  public Nexus connect(String target, InitiatorPort initiator, int group, Runnable terminate)
      throws UnavailableException {
    Optional<ServedTargets> owningSet = registry.servedSetOf(target);
    if (outage().isPresent()) {
      throw new UnavailableException(NO_LEASE);
    }
    return owningSet
        .flatMap(servedSet -> servedSet.find(target))
        .orElseThrow(() -> new UnavailableException(target + " was deleted a moment ago"))
        .connect(initiator, group, terminate)
        .orElseThrow(() ->
            new UnavailableException(
                "access to %s has just been revoked for %s".formatted(target, initiator.name())));
  }

  @Override
  public void onLoginRefused(String initiator, String peer, String cause) {
    String reason = outage().orElseGet(() -> cause + advice(initiator).orElse(""));
    refusals.report(initiator, "at %s was refused: %s".formatted(peer, reason));
  }

  /** If no target allows the initiator to log in, returns advice on how to grant it access. */
  private Optional<String> advice(String initiator) {
    List<String> targets =
        registry
            .served()
            .flatMap(servedSet -> servedSet.records().stream())
            .filter(record -> record.entryFor(initiator).isEmpty())
            .map(TargetRecord::name)
            .toList();
    return targets.isEmpty() || !offersFor(initiator).isEmpty()
        ? Optional.empty()
        : Optional.of(
            "; to allow it, run: mirrorctl target allow %s %s"
                .formatted(
                    targets.size() == 1 ? targets.getFirst() : "TARGET",
                    ShellQuoter.quote(initiator)));
  }

  @Override
  public void onSessionLost(String target, InitiatorPort initiator, String cause) {
    losses.report(
        initiator.name(), "lost its session at %s: %s".formatted(target, outage().orElse(cause)));
  }

  /**
   * Immediately reports the number of refused logins and lost sessions that were counted but not
   * reported individually.
   */
  void reportSuppressed() {
    refusals.reportSuppressed();
    losses.reportSuppressed();
  }

  /**
   * A rate-limited reporter for one kind of incident, such as refused logins. The reporter tracks a
   * limited number of initiators, and reports each of them at most once a minute. Incidents of
   * initiators beyond that number are counted but not reported individually. The number of
   * suppressed incidents is reported within a minute.
   *
   * <p>Threading: may be used from any thread.
   */
  static final class RateLimitedReporter {
    private static final Duration REPORT_INTERVAL = Duration.ofMinutes(1);
    private static final int MAX_NAMED_INITIATORS = 32;

    private final BiConsumer<String, String> listener;
    private final String kind;
    private final Env env;
    private final Cache<String, Boolean> recentlyReported;

    /** The number of incidents that have been counted but not yet reported. */
    private long suppressed;

    /**
     * Creates a reporter for one kind of incident.
     *
     * @param listener receives the subject and the rest of a sentence, as {@link
     *     NodeTargetManager.LoginListener} does
     * @param kind the text that follows the count in a summary report, such as "logins were
     *     refused" in "8 more logins were refused"
     */
    RateLimitedReporter(BiConsumer<String, String> listener, String kind, Env env) {
      this.listener = listener;
      this.kind = kind;
      this.env = env;
      this.recentlyReported =
          CacheBuilder.newBuilder().ticker(env.ticker()).expireAfterWrite(REPORT_INTERVAL).build();
    }

    synchronized void report(String initiator, String message) {
      recentlyReported.cleanUp();
      if (recentlyReported.getIfPresent(initiator) != null) {
        return;
      }
      if (recentlyReported.size() < MAX_NAMED_INITIATORS) {
        recentlyReported.put(initiator, true);
        listener.accept(initiator, message);
      } else if (suppressed++ == 0) {
        Future<?> _ =
            env.timer()
                .schedule(
                    () -> env.ioWhenPossible(this::reportSuppressed),
                    REPORT_INTERVAL.toSeconds(),
                    TimeUnit.SECONDS);
      }
    }

    /** Immediately reports the number of suppressed incidents, if there are any. */
    synchronized void reportSuppressed() {
      if (suppressed > 0) {
        listener.accept(
            suppressed + " more", kind + " in the last minute, too many to list individually");
        suppressed = 0;
      }
    }
  }
}
