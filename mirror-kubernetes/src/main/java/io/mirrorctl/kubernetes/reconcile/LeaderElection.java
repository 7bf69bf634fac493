package io.mirrorctl.kubernetes.reconcile;

import com.google.common.base.Strings;
import io.fabric8.kubernetes.api.model.coordination.v1.Lease;
import io.fabric8.kubernetes.api.model.coordination.v1.LeaseBuilder;
import io.fabric8.kubernetes.api.model.coordination.v1.LeaseSpec;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.CsiCalls;
import io.mirrorctl.kubernetes.csi.Driver;
import java.time.Duration;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import org.jspecify.annotations.Nullable;

/**
 * One driver's part in the election of a leader through a Kubernetes Lease.
 *
 * <p>The Lease has expired if this driver has seen it unchanged for its duration. Unlike fabric8's
 * election, this never compares the clocks of two hosts. The holder is identified by its host, so a
 * restarted driver leads again immediately.
 *
 * <p>Threading: one thread at a time. The methods block, and throw if a request fails.
 */
public final class LeaderElection {
  static final String LEASE = "mirrorctl";
  static final Duration DURATION = Duration.ofSeconds(15);

  private final KubernetesClient client;
  private final Driver driver;
  private String seenVersion = "";
  private long seenAtMillis;

  LeaderElection(KubernetesClient client, Driver driver) {
    this.client = client;
    this.driver = driver;
  }

  /** Acquires or renews the Lease, and returns false if another driver holds it. */
  boolean tryToLead() {
    Lease lease = read(client);
    requireOwnCluster(lease, driver.cluster());
    ZonedDateTime now = driver.env().wallClock().instant().atZone(ZoneOffset.UTC);
    boolean exists = lease != null;
    if (lease == null) {
      lease =
          new LeaseBuilder()
              .withNewMetadata()
              .withNamespace(Reconcilers.NAMESPACE)
              .withName(LEASE)
              .endMetadata()
              .withNewSpec()
              .endSpec()
              .build();
    }
    LeaseSpec spec = lease.getSpec();
    if (!driver.host().equals(spec.getHolderIdentity())) {
      if (!Strings.isNullOrEmpty(spec.getHolderIdentity()) && !hasExpired(lease)) {
        return false;
      }
      spec.setHolderIdentity(driver.host());
      spec.setAcquireTime(now);
    }
    lease.getMetadata().getAnnotations().put(Driver.TOPOLOGY_KEY, driver.cluster());
    spec.setRenewTime(now);
    spec.setLeaseDurationSeconds(Math.toIntExact(DURATION.toSeconds()));
    if (exists) {
      client.resource(lease).update();
    } else {
      client.resource(lease).create();
    }
    return true;
  }

  /**
   * Checks that no other mirrorctl cluster uses this Kubernetes cluster. Its leader would report
   * the deletion of snapshots that it cannot see.
   *
   * @throws io.grpc.StatusRuntimeException with the remedy, if one does
   */
  public static void requireOwnCluster(KubernetesClient client, String cluster) {
    requireOwnCluster(read(client), cluster);
  }

  private static void requireOwnCluster(@Nullable Lease lease, String cluster) {
    String owner = lease == null ? "" : ApiObjects.annotation(lease, Driver.TOPOLOGY_KEY);
    if (!owner.isEmpty() && !owner.equals(cluster)) {
      throw CsiCalls.refusal(
          Status.FAILED_PRECONDITION,
          "Kubernetes already uses the mirrorctl cluster %s, and cannot also use %s; to replace that cluster, remove its drivers, and run kubectl delete lease -n %s %s",
          owner,
          cluster,
          Reconcilers.NAMESPACE,
          LEASE);
    }
  }

  /** Releases the Lease if this driver holds it, so that the others need not wait for it. */
  void resign() {
    Lease lease = read(client);
    if (lease != null && driver.host().equals(lease.getSpec().getHolderIdentity())) {
      lease.getSpec().setHolderIdentity("");
      client.resource(lease).update();
    }
  }

  private static @Nullable Lease read(KubernetesClient client) {
    return client.leases().inNamespace(Reconcilers.NAMESPACE).withName(LEASE).get();
  }

  private boolean hasExpired(Lease lease) {
    String version = lease.getMetadata().getResourceVersion();
    if (!version.equals(seenVersion)) {
      seenVersion = version;
      seenAtMillis = driver.env().millis();
    }
    return driver.env().millis() - seenAtMillis >= DURATION.toMillis();
  }
}
