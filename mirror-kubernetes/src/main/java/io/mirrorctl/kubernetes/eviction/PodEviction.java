package io.mirrorctl.kubernetes.eviction;

import com.google.common.base.Suppliers;
import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.eviction.ClusterObjects.Host;
import io.mirrorctl.kubernetes.node.PodLookup;
import io.mirrorctl.kubernetes.reconcile.EventRecorder;
import io.mirrorctl.nbd.failover.PodHolder;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Watches the leases of the pods' volumes, and starts an {@link EvictionPass} when a host has lost
 * one. Every driver does this, so no eviction waits for the election of a leader.
 *
 * <p>Threading: any thread.
 */
public final class PodEviction implements PodLookup, AutoCloseable {
  private static final System.Logger LOG = System.getLogger(PodEviction.class.getName());
  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);

  /** The interval of the passes that no lease prompts, which find nodes that are not ready. */
  private static final Duration PASS_INTERVAL = Duration.ofSeconds(5);

  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);
  private static final String OUT_OF_SERVICE = "node.kubernetes.io/out-of-service";

  private final Driver driver;
  private final ClusterObjects objects;
  private final EventRecorder events;

  /** Volumes that wait concurrently share these answers. */
  private final Supplier<List<Host>> recentHosts;

  private final Supplier<ClusterObjects.Claims> recentClaims;
  private final HolderHistory history;
  private final AtomicBoolean polling = new AtomicBoolean();
  private final Future<?> timer;
  private Map<UUID, PodHolder> handled = Map.of();
  private long nextPassMillis = Long.MIN_VALUE;
  private String loggedFailure = "";

  private PodEviction(KubernetesClient client, Driver driver) {
    this.driver = driver;
    objects = new ClusterObjects(client, driver);
    recentHosts = Suppliers.memoizeWithExpiration(objects::hosts, RETRY_DELAY);
    recentClaims = Suppliers.memoizeWithExpiration(objects::claims, RETRY_DELAY);
    events = new EventRecorder(client, driver);
    history = new HolderHistory(driver.env().ticker());
    timer = driver.env().repeat("watch the volumes of pods", POLL_INTERVAL, this::pollUnlessBusy);
  }

  /** Starts to watch, without waiting for the node or the API server. */
  public static PodEviction start(KubernetesClient client, Driver driver) {
    return new PodEviction(client, driver);
  }

  private void pollUnlessBusy() {
    if (!polling.compareAndSet(false, true)) {
      return;
    }
    try {
      poll();
    } catch (IOException | RuntimeException e) {
      nextPassMillis = driver.env().millis() + RETRY_DELAY.toMillis();
      if (!e.toString().equals(loggedFailure)) {
        loggedFailure = e.toString();
        LOG.log(Level.WARNING, "this host cannot move pods now: {0}", loggedFailure);
      }
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
    } finally {
      polling.set(false);
    }
  }

  private void poll() throws IOException, InterruptedException {
    history.observe(driver.node().call(new NodeRequest.PodHolders()));
    Map<UUID, PodHolder> lost = history.lost();
    if (handled.entrySet().containsAll(lost.entrySet()) && driver.env().millis() < nextPassMillis) {
      return;
    }
    handled = lost;
    nextPassMillis = driver.env().millis() + PASS_INTERVAL.toMillis();
    try (var pass = new EvictionPass(driver, objects, events, history)) {
      pass.run();
    }
    loggedFailure = "";
  }

  @Override
  public Set<String> localPods() throws IOException {
    return ask(() ->
        objects.hosts().stream()
            .filter(host -> host.name().equals(driver.host()))
            .flatMap(host -> objects.podsOn(host).stream())
            .map(pod -> pod.getMetadata().getUid())
            .collect(Collectors.toSet()));
  }

  @Override
  public boolean hasAbandoned(String name, VolumeId volume, boolean overdue) throws IOException {
    return ask(() -> {
      List<Host> hosts = recentHosts.get();
      Optional<Host> host = hosts.stream().filter(one -> one.name().equals(name)).findFirst();
      boolean isDown = host.filter(one -> !one.isReady()).isPresent();
      if (!overdue && !isDown) {
        return false;
      }
      ClusterObjects.Claims claims = recentClaims.get();
      var bound = new ClusterObjects.BoundVolume(volume, false);
      // Its node may have been deleted, or be known by another name.
      List<Pod> pods = host.isPresent() ? objects.podsOn(host.get()) : objects.podsOutside(hosts);
      // A pod that is being deleted may take long to stop, but only a working kubelet stops it.
      return claims.volumes().containsValue(bound)
          && pods.stream()
              .filter(pod -> claims.of(pod).contains(bound))
              .allMatch(
                  pod -> EvictionRules.hasFinished(pod) || (isDown && pod.isMarkedForDeletion()));
    });
  }

  @Override
  public List<String> outOfService(List<String> hosts) throws IOException {
    List<String> dead =
        ask(objects::hosts).stream()
            .filter(host -> host.hasTaint(OUT_OF_SERVICE))
            .flatMap(host -> Stream.of(host.name(), host.nodeName()))
            .toList();
    return hosts.stream().filter(host -> dead.stream().anyMatch(host::equalsIgnoreCase)).toList();
  }

  private static <T> T ask(Supplier<T> query) throws CommandException {
    try {
      return query.get();
    } catch (KubernetesClientException e) {
      throw new CommandException(
          ExitCode.NO_NODE,
          "the API server cannot be asked about other pods (%s); see journalctl -u mirrorctl-csi"
              .formatted(e.getMessage()),
          e);
    }
  }

  @Override
  public void close() {
    timer.cancel(false);
  }
}
