package io.mirrorctl.kubernetes.node;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.mirrorctl.attach.AttachmentOwner;
import io.mirrorctl.attach.AttachmentServiceClient;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.AttachmentStatus.State;
import io.mirrorctl.attach.BlockDeviceAttachment;
import io.mirrorctl.attach.BlockDeviceBackendSelector;
import io.mirrorctl.attach.SharedAttachOptions;
import io.mirrorctl.attach.failover.PodLease;
import io.mirrorctl.cli.attach.AttachNodeList;
import io.mirrorctl.cli.attach.HostRevoker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Attaches a volume to this host for its pods, and detaches it. The attach service holds the device
 * and the lease, so neither depends on the driver's process.
 */
record VolumeAttacher(VolumeId id, Driver driver, PodLookup pods) {
  private static final System.Logger LOG = System.getLogger(VolumeAttacher.class.getName());

  /** The kubelet waits 120 s for a call, and doubles its delay after each failure. */
  private static final Duration CALL_LIMIT = Duration.ofSeconds(100);

  private static final Duration WITHDRAWAL_LIMIT = Duration.ofSeconds(15);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);
  private static final Duration HOLDER_CHECK_INTERVAL = Duration.ofSeconds(3);

  /** The time in which a working kubelet unstages the volume of a pod that no longer exists. */
  private static final Duration KUBELET_LIMIT = Duration.ofMinutes(1);

  /**
   * Returns the attachment, in any state, unless it belongs to another volume or to an operator.
   */
  Optional<AttachmentStateRecord> find() throws IOException {
    return AttachmentStateRecord.find(id.name())
        .filter(found -> !found.isOtherArrayThan(MdUuid.format(id.uuid())))
        .filter(found ->
            found.shared()
                || hasFailed(found)
                || (found
                        .service()
                        .filter(one -> one.owner() == AttachmentOwner.FAILOVER)
                        .isPresent()
                    && lease().isRequested()));
  }

  /** Returns the attachment if its requests are served, now or after a wait. */
  Optional<AttachmentStateRecord> findUsable() throws IOException {
    Optional<AttachmentStateRecord> found = find().filter(one -> !hasFailed(one));
    return found.isEmpty() || found.get().shared() || lease().isAttached()
        ? found
        : Optional.empty();
  }

  static boolean hasFailed(AttachmentStateRecord attachment) {
    State state = attachment.status().state();
    return state == State.FAILED || state == State.DEAD;
  }

  private PodLease lease() {
    return new PodLease(id.name());
  }

  /**
   * Attaches the volume, which must have no device on this host. A failure leaves nothing behind.
   */
  AttachmentStateRecord attach(AttachNodeList nodes, boolean shared)
      throws IOException, InterruptedException {
    if (AttachmentStateRecord.find(id.name()).isPresent()) {
      throw refusal(
          Status.FAILED_PRECONDITION,
          "%s has been attached on %s without Kubernetes; run mirrorctl detach %s --forget there",
          id.name(),
          driver.host(),
          id.name());
    }
    if (shared) {
      attachShared(nodes);
      return AttachmentStateRecord.find(id.name()).orElseThrow();
    }
    boolean attached = false;
    try {
      AttachmentStateRecord attachment = acquire(nodes);
      attached = true;
      return attachment;
    } finally {
      if (!attached) {
        // The kubelet does not unstage after a refusal, and the host must not get the volume later.
        var _ = lease().release(PodLease.Release.CLEAN, WITHDRAWAL_LIMIT, driver.env());
        lease().forget();
      }
    }
  }

  private AttachmentStateRecord acquire(AttachNodeList nodes)
      throws IOException, InterruptedException {
    Env env = driver.env();
    long start = env.millis();
    long nextCheck = start + HOLDER_CHECK_INTERVAL.toMillis();
    Optional<String> obstacle = Optional.empty();
    try (var records = new FailoverRecords(nodes, env)) {
      while (env.millis() - start < CALL_LIMIT.toMillis()) {
        lease().request(id.uuid(), driver.host(), nodes.forFailover(), driver.node().socket());
        Optional<AttachmentStateRecord> attachment = findUsable();
        if (attachment.isPresent()) {
          return attachment.get();
        }
        if (env.millis() >= nextCheck) {
          obstacle = checkHolder(records, env.millis() - start >= KUBELET_LIMIT.toMillis());
          nextCheck = env.millis() + HOLDER_CHECK_INTERVAL.toMillis();
        }
        env.sleep(POLL_INTERVAL);
      }
    }
    throw refusal(
        Status.FAILED_PRECONDITION,
        "%s cannot be attached on %s: %s",
        id.name(),
        driver.host(),
        obstacle.orElse(lease().obstacle().orElse("the attach service has not acquired it"))
            + "; see mirrorctl status, and journalctl -u mirrorctl-attachments");
  }

  /** Takes the volume from a host that has abandoned it, and returns what this host waits for. */
  private Optional<String> checkHolder(FailoverRecords records, boolean overdue)
      throws InterruptedException {
    try {
      FailoverRecord record = records.run(new FailoverRequest.Read(id.uuid())).record();
      if (record.inUse() && !record.servesPods()) {
        throw refusal(
            Status.FAILED_PRECONDITION,
            "%s is attached with --failover, so pods cannot use it; run mirrorctl detach %s --forget on its hosts",
            id.name(),
            id.name());
      }
      Optional<String> other =
          record.holder().map(FailoverRecord.Holder::host).filter(h -> !h.equals(driver.host()));
      if (other.isPresent()
          && record.move().isEmpty()
          && pods.hasAbandoned(other.get(), id, overdue)) {
        note("taking the volume from %s, which has no pod that needs it".formatted(other.get()));
        long move = driver.env().random().nextLong(1, Long.MAX_VALUE);
        var _ =
            records.run(
                new FailoverRequest.Move(id.uuid(), move, Optional.of(driver.host()), true));
      }
      return other.map(
          "%s holds it, and only one host at a time can; stop the pod there, or run both pods on one node"
              ::formatted);
    } catch (IOException e) {
      return Optional.of(String.valueOf(e.getMessage()));
    }
  }

  private void attachShared(AttachNodeList nodes) throws IOException, InterruptedException {
    List<String> sharers =
        driver
            .node()
            .call(new NodeRequest.Holders())
            .getOrDefault(id.name(), ArrayHolder.NONE)
            .sharedBy();
    // Kubernetes has replaced the pods of such a host, so its delayed writes must not arrive.
    for (String host : sharers.isEmpty() ? sharers : pods.outOfService(sharers)) {
      new HostRevoker(id.name(), nodes, this::note, driver.env()).revoke(host, CALL_LIMIT);
    }
    Consumer<String> notes = this::note;
    new AttachmentServiceClient(driver.env())
        .attach(
            new BlockDeviceAttachment.Request(
                id.name(),
                nodes.nodes(),
                nodes.tls(),
                BlockDeviceBackendSelector.select(Optional.empty(), notes),
                Optional.empty(),
                "",
                false,
                Optional.empty(),
                AttachmentOwner.USER,
                Optional.of(new SharedAttachOptions(Optional.empty()))),
            notes);
  }

  /**
   * Unmounts and detaches the volume, if it is attached. The data of a working device is written
   * back first, however long that takes.
   *
   * @param discard whether unsynced data has no place to go, because the volume has been deleted
   */
  void detach(boolean discard) throws IOException, InterruptedException {
    if (lease().isRequestedFor(id.uuid())) {
      boolean abort = discard || find().filter(VolumeAttacher::hasFailed).isPresent();
      PodLease.Release mode = abort ? PodLease.Release.ABORT : PodLease.Release.CLEAN;
      if (!lease().release(mode, CALL_LIMIT, driver.env())) {
        throw refusal(
            Status.UNAVAILABLE,
            "%s is still being written back on %s; see mirrorctl status",
            id.name(),
            driver.host());
      }
    }
    Optional<AttachmentStateRecord> left = find();
    if (left.isPresent()) {
      left.get().detach(discard || hasFailed(left.get()), this::note, driver.env());
    }
    lease().forget();
  }

  void note(String text) {
    LOG.log(Level.WARNING, "{0}: {1}", id.name(), text);
  }
}
