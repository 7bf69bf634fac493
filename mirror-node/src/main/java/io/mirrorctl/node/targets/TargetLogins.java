package io.mirrorctl.node.targets;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.IscsiName;
import io.mirrorctl.iscsi.Targets;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.Failure;
import io.mirrorctl.scsi.InitiatorPort;
import io.mirrorctl.scsi.Nexus;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/** The targets of a node as initiators see them. Threading: any thread. */
final class TargetLogins implements Targets {
  private static final String NO_LEASE =
      "ZooKeeper has not renewed this node's lease, so other nodes may serve its targets by now";

  private final Supplier<List<ServedTargets>> served;
  private final TargetsElsewhere elsewhere;
  private final BooleanSupplier hasLease;

  /** Separate, so that a flood of refusals or of losses does not hide the other kind. */
  private final Incidents refusals;

  private final Incidents losses;

  /**
   * @param served all that this node serves now
   * @param elsewhere what it knows of the others
   * @param hasLease whether its lease is valid; also asked while it gives up its targets
   */
  TargetLogins(
      Supplier<List<ServedTargets>> served,
      TargetsElsewhere elsewhere,
      BooleanSupplier hasLease,
      LoginReport report,
      Env env) {
    this.served = served;
    this.elsewhere = elsewhere;
    this.hasLease = hasLease;
    this.refusals = new Incidents(report::refused, "logins were refused", env);
    this.losses = new Incidents(report::lost, "sessions were lost", env);
  }

  /**
   * An address as it is reported to initiators. A wildcard address is reported without a host: the
   * initiator uses the one at which it has reached the portal.
   */
  static String told(Endpoint address) {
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
    for (ServedTargets some : served.get()) {
      some.place()
          .ifPresent(place ->
              some.all()
                  .forEach(target -> offer(target.record(), place, name).ifPresent(offers::add)));
    }
    return offers;
  }

  @Override
  public Optional<String> outage() {
    return hasLease.getAsBoolean() && served.get().stream().allMatch(ServedTargets::mayAnswer)
        ? Optional.empty()
        : Optional.of(NO_LEASE);
  }

  @Override
  public boolean isAway(String target, String initiator) {
    Optional<ServedTargets> here = among(target);
    return here.flatMap(ServedTargets::place).isEmpty()
        && here.flatMap(some -> some.find(target))
            .map(ServedTarget::record)
            .or(() -> elsewhere.find(target))
            .flatMap(record -> record.entryFor(initiator))
            .isPresent();
  }

  private Optional<Offer> offer(TargetRecord target, ServedTargets.Place place, String initiator) {
    Optional<TargetRecord.Initiator> entry = target.entryFor(initiator);
    if (entry.isEmpty()) {
      return Optional.empty();
    }
    try {
      return Optional.of(
          new Offer(
              target.name(), place.group(), place.portals().get(), ChapSecret.of(entry.get())));
    } catch (IOException e) {
      refusals.report(
          initiator, "not let in to %s: %s".formatted(target.name(), Failure.of(e).text()));
      return Optional.empty();
    }
  }

  @Override
  public Nexus connect(String target, InitiatorPort initiator, int group, Runnable end)
      throws Unavailable {
    Optional<ServedTargets> among = among(target);
    if (outage().isPresent()) {
      throw new Unavailable(NO_LEASE);
    }
    return among
        .flatMap(some -> some.find(target))
        .orElseThrow(() -> new Unavailable(target + " was deleted a moment ago"))
        .connect(initiator, group, end)
        .orElseThrow(() ->
            new Unavailable(
                "%s was denied to %s a moment ago".formatted(target, initiator.name())));
  }

  private Optional<ServedTargets> among(String target) {
    return served.get().stream().filter(some -> some.find(target).isPresent()).findFirst();
  }

  @Override
  public void refused(String initiator, String peer, String why) {
    String reason = outage().orElseGet(() -> why + advice(initiator).orElse(""));
    refusals.report(initiator, "at %s was not let in: %s".formatted(peer, reason));
  }

  /** How to let in an initiator to which no target is offered. */
  private Optional<String> advice(String initiator) {
    List<String> targets =
        served.get().stream()
            .flatMap(some -> some.all().stream())
            .map(ServedTarget::record)
            .filter(record -> record.entryFor(initiator).isEmpty())
            .map(TargetRecord::name)
            .toList();
    return targets.isEmpty() || !offersFor(initiator).isEmpty()
        ? Optional.empty()
        : Optional.of(
            "; to let it in: mirrorctl target allow %s %s"
                .formatted(
                    targets.size() == 1 ? targets.getFirst() : "TARGET", ShellWord.of(initiator)));
  }

  @Override
  public void lost(String target, InitiatorPort initiator, String why) {
    losses.report(
        initiator.name(), "lost its session at %s: %s".formatted(target, outage().orElse(why)));
  }

  /** Reports now how many incidents were only counted so far. */
  void reportRest() {
    refusals.reportRest();
    losses.reportRest();
  }
}
