package io.mirrorctl.kubernetes.eviction;

import io.fabric8.kubernetes.api.model.OwnerReference;
import io.fabric8.kubernetes.api.model.Pod;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.nbd.failover.PodHolder;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.Set;

/**
 * The rules by which a pod is evicted. They perform no I/O. An eviction grants no access to a
 * volume, so a wrong one costs a restart, but no data.
 */
final class EvictionRules {
  /** With the value {@code false}, this annotation keeps a pod from being evicted. */
  static final String OPT_OUT = Driver.NAME + "/evict";

  /** A younger pod may be the replacement, which the scheduler has placed despite the taint. */
  static final Duration MINIMUM_AGE = Duration.ofSeconds(30);

  /** The controllers that would not start the pod on another node. */
  private static final Set<String> LOCAL_CONTROLLERS = Set.of("DaemonSet", "Node");

  private EvictionRules() {}

  /** Returns whether a pod may be evicted at all. */
  static boolean isMovable(Pod pod, Instant now) {
    boolean isReplaced =
        pod.getMetadata().getOwnerReferences().stream()
            .filter(owner -> Boolean.TRUE.equals(owner.getController()))
            .map(OwnerReference::getKind)
            .anyMatch(kind -> !LOCAL_CONTROLLERS.contains(kind));
    Instant created = Instant.parse(pod.getMetadata().getCreationTimestamp());
    return isReplaced
        && !"false".equals(pod.getMetadata().getAnnotations().get(OPT_OUT))
        && (pod.isMarkedForDeletion()
            || (!hasFinished(pod) && !created.plus(MINIMUM_AGE).isAfter(now)));
  }

  static boolean hasFinished(Pod pod) {
    String phase = pod.getStatus().getPhase();
    return "Succeeded".equals(phase) || "Failed".equals(phase);
  }

  /**
   * Returns why the pods of a host that use a volume must move, as a clause about the host.
   *
   * @param holder the current holder, according to a node that has contact with ZooKeeper
   * @param isReady whether Kubernetes considers the host's node ready
   */
  static Optional<String> reason(
      String volume, String host, boolean isReady, Optional<PodHolder> holder) {
    Optional<PodHolder> own = holder.filter(one -> one.host().equals(host));
    if (own.isEmpty()) {
      return isReady
          ? Optional.empty()
          : Optional.of("%s is not ready, and does not hold %s".formatted(host, volume));
    }
    return switch (own.get().state()) {
      case HELD -> Optional.empty();
      case SILENT -> Optional.of("%s has stopped renewing its lease of %s".formatted(host, volume));
      case SHUT_DOWN -> Optional.of("%s has released %s to shut down".formatted(host, volume));
    };
  }
}
