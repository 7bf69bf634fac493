package io.mirrorctl.kubernetes.reconcile;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.fabric8.kubernetes.client.dsl.Informable;
import io.fabric8.kubernetes.client.informers.ResourceEventHandler;
import io.fabric8.kubernetes.client.informers.SharedIndexInformer;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.ControllerGrpc.ControllerBlockingStub;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * One period of leadership. It provides the reconcilers with their clients, and owns their
 * informers, queues and timers.
 *
 * <p>Threading: any thread.
 */
final class Term {
  private static final System.Logger LOG = System.getLogger(Term.class.getName());
  private static final long CALL_DEADLINE_SECONDS = 120;
  private static final int MAX_RUNNING_PER_QUEUE = 4;

  final KubernetesClient client;
  final Driver driver;
  final EventRecorder events;
  private final ControllerBlockingStub controller;
  private final List<Runnable> stops = new ArrayList<>();
  private @Nullable SharedIndexInformer<PersistentVolumeClaim> claims;
  private boolean ended;

  Term(
      KubernetesClient client,
      ControllerBlockingStub controller,
      Driver driver,
      EventRecorder events) {
    this.client = client;
    this.controller = controller;
    this.driver = driver;
    this.events = events;
  }

  /** Returns a stub for one call, whose deadline starts now. */
  ControllerBlockingStub controller() {
    return controller.withDeadlineAfter(CALL_DEADLINE_SECONDS, SECONDS);
  }

  ControllerBlockingStub controllerWithoutDeadline() {
    return controller;
  }

  /**
   * Creates a queue. If the reconciler throws, the object gets a warning, and is retried.
   *
   * @param failureReason the reason of that warning
   */
  WorkQueue<ObjectReference> queue(String failureReason, Consumer<ObjectReference> reconciler) {
    var queue =
        new WorkQueue<ObjectReference>(
            driver.env(),
            MAX_RUNNING_PER_QUEUE,
            object -> {
              try {
                reconciler.accept(object);
                return true;
              } catch (StatusRuntimeException | KubernetesClientException e) {
                if (!Failures.isConflict(e)) {
                  events.warning(object, failureReason, Failures.describe(e));
                }
                return false;
              }
            });
    onEnd(queue::close);
    return queue;
  }

  /** Like {@link #watch}, for all claims. The listeners share one informer. */
  synchronized void watchClaims(Consumer<PersistentVolumeClaim> listener) {
    if (claims == null) {
      claims = watch(client.persistentVolumeClaims().inAnyNamespace(), listener);
    } else {
      claims.addEventHandler(handler(listener));
    }
  }

  /** Calls a listener, which must not block, for each existing, new or changed object. */
  synchronized <T> SharedIndexInformer<T> watch(Informable<T> objects, Consumer<T> listener) {
    SharedIndexInformer<T> informer =
        objects
            .runnableInformer(0)
            .exceptionHandler((_, _) -> true)
            .addEventHandler(handler(listener));
    if (!ended) {
      var _ = informer.start();
      onEnd(informer::stop);
    }
    return informer;
  }

  /** Runs a task now and at the given interval, on another thread. Runs can overlap. */
  void repeat(String purpose, Duration interval, Runnable task) {
    Runnable logged =
        () -> {
          try {
            task.run();
          } catch (KubernetesClientException e) {
            // The election reports an unusable API server.
            LOG.log(Level.DEBUG, "cannot {0}: {1}", purpose, e.getMessage());
          }
        };
    driver.env().ioWhenPossible(logged);
    Future<?> repetition = driver.env().repeat(purpose, interval, logged);
    onEnd(() -> repetition.cancel(false));
  }

  /** Stops everything except the runs that are in progress. */
  synchronized void end() {
    ended = true;
    stops.forEach(Runnable::run);
  }

  private synchronized void onEnd(Runnable stop) {
    stops.add(stop);
  }

  private static <T> ResourceEventHandler<T> handler(Consumer<T> listener) {
    return new ResourceEventHandler<>() {
      @Override
      public void onAdd(T object) {
        listener.accept(object);
      }

      @Override
      public void onUpdate(T old, T object) {
        listener.accept(object);
      }

      @Override
      public void onDelete(T object, boolean finalStateUnknown) {
        // Finalizers and intents keep every object that still needs work.
      }
    };
  }
}
