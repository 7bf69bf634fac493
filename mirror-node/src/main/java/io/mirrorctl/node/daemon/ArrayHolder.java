package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.failover.InactiveUnit;
import java.time.Instant;
import java.util.List;
import java.util.Locale;
import java.util.Optional;

/**
 * A report of which host has an array attached. The names of the components are the JSON keys.
 *
 * @param host the host that attached the array last and has not detached it, even if it is not
 *     connected now; with failover, the host that has the lease
 * @param failover empty unless a host has attached the array with {@code --failover}
 * @param sharedBy the hosts that have the array attached with {@code --shared}; {@code host} names
 *     none of them
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record ArrayHolder(
    Optional<String> host,
    Optional<Failover> failover,
    @JsonSetter(nulls = Nulls.AS_EMPTY) List<String> sharedBy) {
  public static final ArrayHolder NONE =
      new ArrayHolder(Optional.empty(), Optional.empty(), List.of());

  private static final String RUNNING = "running";

  /**
   * The state of automatic failover.
   *
   * @param state running, starting, moving or failed; inactive if a unit does not run although it
   *     has neither failed nor finished as a one-shot service; or stopped if no host has the lease
   * @param standbys the hosts that could take over now
   * @param unavailable the other hosts that have enrolled, apart from the holder
   * @param directory the mount point; a node of an earlier release reports neither this nor the
   *     following components
   * @param address the service address with its prefix length
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Failover(
      String state,
      boolean paused,
      List<String> standbys,
      List<String> unavailable,
      Optional<Move> lastMove,
      Optional<String> directory,
      Optional<String> address,
      @JsonSetter(nulls = Nulls.AS_EMPTY) List<Service> services) {
    public Failover(
        String state,
        boolean paused,
        List<String> standbys,
        List<String> unavailable,
        Optional<Move> lastMove) {
      this(
          state,
          paused,
          standbys,
          unavailable,
          lastMove,
          Optional.empty(),
          Optional.empty(),
          List.of());
    }

    /** Returns whether the holder runs all services and is not handing them over. */
    public boolean servicesRun() {
      return state.equals(RUNNING);
    }
  }

  /**
   * A unit that runs on the holder.
   *
   * @param state running, starting, stopping, stopped, moving or failed; skipped if its start
   *     condition is not met; empty if it only groups units of which none is active; or exited for
   *     a one-shot service that does not remain active
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Service(String unit, String state) {
    public boolean runs() {
      return state.equals(RUNNING);
    }
  }

  /**
   * A change of holder.
   *
   * @param cause silence, request, failure, no-access or stop
   * @param reason a human-readable explanation
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Move(String from, String to, String cause, String reason, Instant time) {}

  /**
   * Combines what a node knows about an array.
   *
   * @param attachedBy the host whose attachment the storage admitted last
   */
  public static ArrayHolder of(Optional<String> attachedBy, Optional<FailoverView> view) {
    if (view.filter(known -> known.record().inUse()).isEmpty()) {
      return new ArrayHolder(attachedBy, Optional.empty(), List.of());
    }
    FailoverRecord record = view.get().record();
    FailoverSettings settings = record.sharedSettings();
    Optional<FailoverRecord.Holder> holder =
        record.holder().filter(_ -> !view.get().holderSilent());
    Optional<String> leaseHolder = holder.map(FailoverRecord.Holder::host);
    List<String> standbys = record.standbys().stream().map(FailoverRecord.Candidate::host).toList();
    List<String> unavailable =
        record.candidates().stream()
            .map(FailoverRecord.Candidate::host)
            .filter(host -> !standbys.contains(host) && !leaseHolder.equals(Optional.of(host)))
            .toList();
    // An ordinary attachment may use an array that has no holder. During a pause, it may also have
    // replaced a dead one, which the record still names.
    Optional<String> host =
        record.holder().isEmpty()
            ? attachedBy
            : leaseHolder.or(() ->
                attachedBy.filter(
                    name -> record.paused() && !name.equals(kernelNameOfHolder(record))));
    String state = holder.map(now -> state(record, now)).orElse("stopped");
    List<InactiveUnit> inactive = holder.map(FailoverRecord.Holder::inactive).orElse(List.of());
    return new ArrayHolder(
        host,
        Optional.of(
            new Failover(
                state.equals(RUNNING) && !holder.orElseThrow().servicesRun() ? "inactive" : state,
                record.paused(),
                standbys,
                unavailable,
                record.lastMove().map(ArrayHolder::move),
                settings.directory(),
                settings.address(),
                settings.units().stream().map(unit -> service(unit, inactive, state)).toList())),
        List.of());
  }

  /** Returns a copy for an array that the given hosts share. */
  public ArrayHolder withSharers(List<String> hosts) {
    return hosts.isEmpty() ? this : new ArrayHolder(Optional.empty(), failover, hosts);
  }

  /** Returns all hosts that have the array attached, in any mode. */
  public List<String> allHosts() {
    return host.map(List::of).orElse(sharedBy);
  }

  /** An attachment is recorded under the kernel's host name. */
  private static String kernelNameOfHolder(FailoverRecord record) {
    String host = record.holder().orElseThrow().host();
    return record.candidate(host).flatMap(FailoverRecord.Candidate::kernelName).orElse(host);
  }

  private static Service service(String unit, List<InactiveUnit> inactive, String commonState) {
    return new Service(
        unit,
        inactive.stream()
            .filter(one -> one.unit().equals(unit))
            .map(one -> one.state().name().toLowerCase(Locale.ROOT))
            .findFirst()
            .orElse(commonState));
  }

  private static String state(FailoverRecord record, FailoverRecord.Holder holder) {
    if (record.move().isPresent()) {
      return "moving";
    }
    if (holder.running()) {
      return RUNNING;
    }
    return record.candidate(holder.host()).flatMap(FailoverRecord.Candidate::failure).isPresent()
        ? "failed"
        : "starting";
  }

  private static Move move(FailoverRecord.Handover handover) {
    String cause = handover.reason().cause().name().toLowerCase(Locale.ROOT).replace('_', '-');
    return new Move(
        handover.from(), handover.to(), cause, handover.reason().detail(), handover.time());
  }
}
