package io.mirrorctl.kubernetes.reconcile;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.fabric8.kubernetes.client.http.BasicBuilder;
import io.fabric8.kubernetes.client.http.HttpRequest;
import io.fabric8.kubernetes.client.http.Interceptor;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ForwardingClientCall.SimpleForwardingClientCall;
import io.grpc.MethodDescriptor;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.PendingTasks;
import io.mirrorctl.kubernetes.TestApiServer;
import io.mirrorctl.kubernetes.TestCluster;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * The reconcilers of one host, which a test can pause or kill before any step. A step is a CSI
 * call, such as {@code CreateVolume}, or a change of an object, such as {@code POST configmaps}.
 */
final class InterruptibleDriver implements AutoCloseable {
  private static final Pattern RESOURCE =
      Pattern.compile(".*?/v1/(?:namespaces/[^/]+/)?([^/]+)(?:/[^/]+(/status)?)?");
  private static final Pattern BACKGROUND =
      Pattern.compile("GET .*|.* (leases|events|csistoragecapacities)|GetCapacity");

  private final List<String> steps = new CopyOnWriteArrayList<>();
  private final CompletableFuture<Void> resumed = new CompletableFuture<>();
  private final PendingTasks tasks = new PendingTasks(Env.system());
  private final AtomicInteger readsSinceRenewal = new AtomicInteger();
  private final KubernetesClient client;
  private final Reconcilers reconcilers;
  private volatile @Nullable String breakpoint;
  private volatile boolean restoresPaused;
  private volatile boolean dead;

  /**
   * Starts the reconcilers.
   *
   * @param pauseAt the step before which the first thread that reaches it pauses; {@code #2} at its
   *     end selects its second occurrence
   */
  InterruptibleDriver(Config config, TestCluster.Host host, @Nullable String pauseAt) {
    breakpoint = pauseAt;
    client =
        new KubernetesClientBuilder()
            .withConfig(config)
            .withKubernetesSerialization(TestApiServer.get().admin().getKubernetesSerialization())
            .withHttpClientBuilderConsumer(
                http -> http.addOrReplaceInterceptor("test", new Requests()))
            .build();
    Driver driver = host.driver();
    reconcilers =
        Reconcilers.start(
            client,
            host.controller().withInterceptors(new Calls()),
            new Driver(driver.cluster(), driver.host(), driver.node(), tasks.env()));
  }

  List<String> steps() {
    return List.copyOf(steps);
  }

  void awaitPause() {
    await().until(() -> breakpoint == null);
  }

  /** Waits until a driver that has resigned has finished its work. */
  void awaitIdle() {
    assertThat(tasks.awaitIdle(TestTimeout.AFTER)).isTrue();
  }

  /** Waits until the driver reads the Lease again without having written it. */
  void awaitFailedElection() {
    await().until(() -> readsSinceRenewal.get() > 1);
  }

  /** Makes every restore wait for {@link #resume}. */
  void pauseRestores() {
    restoresPaused = true;
  }

  void resume() {
    resumed.complete(null);
  }

  /** Ends the leadership, but leaves a paused thread able to continue. */
  void resign() {
    reconcilers.close();
  }

  /** Stops the driver as a kill would: it sends no further request. */
  @Override
  public void close() {
    dead = true;
    resume();
    reconcilers.close();
    awaitIdle();
    client.close();
  }

  private void before(String step) {
    if (!BACKGROUND.matcher(step).matches() && record(step)) {
      resumed.join();
    }
    if (dead) {
      throw new KubernetesClientException("the test has killed this driver");
    }
  }

  private synchronized boolean record(String step) {
    steps.add(step);
    long count = steps.stream().filter(step::equals).count();
    boolean pause = (count == 1 ? step : step + "#" + count).equals(breakpoint);
    if (pause) {
      breakpoint = null;
    }
    return pause;
  }

  private final class Requests implements Interceptor {
    @Override
    public void before(BasicBuilder builder, HttpRequest request, RequestTags tags) {
      String resource = RESOURCE.matcher(request.uri().getPath()).replaceFirst("$1$2");
      if (resource.equals("leases")) {
        readsSinceRenewal.updateAndGet(reads -> request.method().equals("GET") ? reads + 1 : 0);
      }
      InterruptibleDriver.this.before(request.method() + " " + resource);
    }
  }

  private final class Calls implements ClientInterceptor {
    @Override
    public <Q, A> ClientCall<Q, A> interceptCall(
        MethodDescriptor<Q, A> method, CallOptions options, Channel next) {
      before(String.valueOf(method.getBareMethodName()));
      return new SimpleForwardingClientCall<>(next.newCall(method, options)) {
        @Override
        public void sendMessage(Q message) {
          if (restoresPaused
              && message instanceof CreateVolumeRequest request
              && request.hasVolumeContentSource()) {
            resumed.join();
          }
          super.sendMessage(message);
        }
      };
    }
  }
}
