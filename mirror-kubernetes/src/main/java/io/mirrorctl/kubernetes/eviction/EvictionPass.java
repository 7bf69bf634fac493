package io.mirrorctl.kubernetes.eviction;

import com.google.common.base.Suppliers;
import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.AttachmentStatus.State;
import io.mirrorctl.attach.Publications;
import io.mirrorctl.attach.failover.PodLease;
import io.mirrorctl.cli.attach.AttachNodeList;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.eviction.ClusterObjects.BoundVolume;
import io.mirrorctl.kubernetes.eviction.ClusterObjects.Host;
import io.mirrorctl.kubernetes.node.FailoverRecords;
import io.mirrorctl.kubernetes.reconcile.EventRecorder;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.PodHolder;
import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * One look at all hosts. It evicts the pods that the {@link EvictionRules} name and those whose
 * device on this host has failed, and removes this host's taint when the host has recovered.
 *
 * <p>Each lease is read again before its pod is deleted, by a request that fails without ZooKeeper.
 * An outage of ZooKeeper or the API server therefore evicts nothing.
 */
final class EvictionPass implements AutoCloseable {
  private final Driver driver;
  private final ClusterObjects objects;
  private final EventRecorder events;
  private final HolderHistory history;
  private final Supplier<ClusterObjects.Claims> claims;
  private final Set<String> tainted = new HashSet<>();
  private Optional<Exception> failure = Optional.empty();
  private Optional<FailoverRecords> records = Optional.empty();

  EvictionPass(Driver driver, ClusterObjects objects, EventRecorder events, HolderHistory history) {
    this.driver = driver;
    this.objects = objects;
    this.events = events;
    this.history = history;
    this.claims = Suppliers.memoize(objects::claims);
  }

  /** Throws the first failure at the end, because one pod must not keep the others from moving. */
  void run() throws IOException, InterruptedException {
    Set<String> suspects =
        history.lost().values().stream().map(PodHolder::host).collect(Collectors.toSet());
    for (Host host : objects.hosts()) {
      if (suspects.contains(host.name()) || !host.isReady()) {
        for (Pod pod : objects.podsOn(host)) {
          attempt(() -> evictIfDue(pod, host));
        }
      }
      if (host.name().equals(driver.host())) {
        attempt(() -> checkThisHost(host));
      }
    }
    if (failure.isPresent()) {
      throw new IOException(failure.get().getMessage(), failure.get());
    }
  }

  private interface Step {
    void run() throws IOException, InterruptedException;
  }

  private void attempt(Step step) throws InterruptedException {
    try {
      step.run();
    } catch (IOException | KubernetesClientException e) {
      failure = failure.or(() -> Optional.of(e));
    }
  }

  private void evictIfDue(Pod pod, Host host) throws IOException, InterruptedException {
    Optional<String> reason = reasonToEvict(pod, host);
    if (reason.isPresent()) {
      if (!host.hasTaint(ClusterObjects.TAINT) && !tainted.contains(host.name())) {
        objects.setTaint(host, true);
        tainted.add(host.name());
      }
      evict(pod, reason.get());
    }
  }

  private Optional<String> reasonToEvict(Pod pod, Host host)
      throws IOException, InterruptedException {
    for (VolumeId id : movableVolumes(pod)) {
      if (history.mayJudge(id.uuid(), host.isReady())) {
        Optional<String> reason =
            EvictionRules.reason(id.name(), host.name(), host.isReady(), readHolder(id));
        if (reason.isPresent()) {
          return reason;
        }
      }
    }
    return Optional.empty();
  }

  /** No lease would keep an evicted pod that still runs from writing to a shared volume. */
  private List<VolumeId> movableVolumes(Pod pod) {
    if (!EvictionRules.isMovable(pod, driver.env().wallClock().instant())) {
      return List.of();
    }
    List<BoundVolume> volumes = claims.get().of(pod);
    return volumes.stream().anyMatch(BoundVolume::isShared)
        ? List.of()
        : volumes.stream().map(BoundVolume::id).toList();
  }

  private Optional<PodHolder> readHolder(VolumeId id) throws IOException, InterruptedException {
    if (records.isEmpty()) {
      records =
          Optional.of(
              new FailoverRecords(AttachNodeList.query(driver.node(), id.name()), driver.env()));
    }
    return PodHolder.of(records.get().run(new FailoverRequest.Read(id.uuid())));
  }

  private void evict(Pod pod, String reason) {
    if (objects.delete(pod)) {
      events.warning(pod, "VolumeLost", "deleted the pod, so that it starts again: " + reason);
    }
  }

  private void checkThisHost(Host host) throws IOException, InterruptedException {
    boolean isTainted = host.hasTaint(ClusterObjects.TAINT);
    Set<String> users = new HashSet<>();
    Set<String> stranded = new HashSet<>();
    List<MountPoint> mounts = MountPoint.all();
    for (AttachmentStateRecord attachment : AttachmentStateRecord.all()) {
      State state = attachment.status().state();
      if (state == State.FAILED || state == State.DEAD) {
        stranded.addAll(Publications.of(attachment, mounts).pods());
      } else if (isTainted) {
        users.addAll(Publications.of(attachment, mounts).pods());
      }
    }
    if (stranded.isEmpty() && !isTainted) {
      return;
    }
    for (Pod pod : objects.podsOn(host)) {
      String uid = pod.getMetadata().getUid();
      users.remove(uid);
      if (stranded.contains(uid) && !pod.isMarkedForDeletion() && !movableVolumes(pod).isEmpty()) {
        attempt(() -> evict(pod, "a device of its volumes has failed on " + host.name()));
      }
    }
    // The remaining users have been evicted, but the kubelet has not stopped them yet.
    if (isTainted && host.isReady() && users.isEmpty() && !hasLapsedLease()) {
      objects.setTaint(host, false);
    }
  }

  private static boolean hasLapsedLease() throws IOException {
    for (PodLease lease : PodLease.all()) {
      if (lease.hasLapsed()) {
        return true;
      }
    }
    return false;
  }

  @Override
  public void close() {
    records.ifPresent(FailoverRecords::close);
  }
}
