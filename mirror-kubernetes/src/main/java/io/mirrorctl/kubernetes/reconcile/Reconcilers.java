package io.mirrorctl.kubernetes.reconcile;

import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.fabric8.kubernetes.client.RequestConfigBuilder;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.PendingTasks;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.ControllerGrpc.ControllerBlockingStub;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * Runs the reconcilers whenever this host's driver is the leader.
 *
 * <p>A term ends as soon as one renewal of the Lease fails. The next term lists all objects again,
 * so it does not depend on watches whose connections may have died silently. Every call goes to
 * this host's node, so a driver leads only while that node answers and has contact with ZooKeeper.
 *
 * <p>Threading: any thread.
 */
public final class Reconcilers implements AutoCloseable {
  /** The namespace of the driver's own objects. */
  public static final String NAMESPACE = "mirrorctl";

  private static final System.Logger LOG = System.getLogger(Reconcilers.class.getName());
  private static final Duration RENEWAL_INTERVAL = Duration.ofSeconds(2);
  private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(2);

  /** The Lease outlasts this time and the interval together. */
  private static final Duration NODE_TIMEOUT = Duration.ofSeconds(10);

  private final KubernetesClient client;
  private final ControllerBlockingStub controller;
  private final Driver driver;
  private final EventRecorder events;
  private final LeaderElection election;
  private final PendingTasks loop;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition closing = lock.newCondition();
  private boolean closed;

  // Only the loop's thread uses these fields.
  private @Nullable Term term;
  private String lastProblem = "";

  private Reconcilers(KubernetesClient client, ControllerBlockingStub controller, Driver driver) {
    // The reconcilers retry from the start, because a delayed request could be out of date.
    this.client =
        client
            .newClient(
                new RequestConfigBuilder(client.getConfiguration().getRequestConfig())
                    .withRequestRetryBackoffLimit(0)
                    .build())
            .adapt(KubernetesClient.class);
    this.controller = controller;
    this.driver = driver;
    events = new EventRecorder(this.client, driver);
    election = new LeaderElection(this.client, driver);
    loop = new PendingTasks(driver.env());
  }

  /**
   * Joins the election, and returns immediately. While the API server is unreachable or rejects the
   * token, the reconcilers log the reason and keep trying. The caller still owns the arguments.
   */
  public static Reconcilers start(
      KubernetesClient client, ControllerBlockingStub controller, Driver driver) {
    var reconcilers = new Reconcilers(client, controller, driver);
    reconcilers.loop.start(reconcilers::run);
    return reconcilers;
  }

  /**
   * Stops the reconcilers, and waits briefly for the release of the Lease. It does not wait for
   * operations in progress, which the next leader repeats.
   */
  @Override
  public void close() {
    lock.lock();
    try {
      closed = true;
      closing.signalAll();
    } finally {
      lock.unlock();
    }
    var _ = loop.awaitIdle(CLOSE_TIMEOUT);
  }

  private void run() {
    do {
      try {
        checkNode();
        elect();
        lastProblem = "";
      } catch (IOException e) {
        resign();
        report(CommandFailure.of(e).text());
      } catch (RuntimeException e) {
        endTerm();
        if (!Failures.isConflict(e)) {
          report(Failures.describe(e));
        }
      }
    } while (awaitNextRenewal());
    resign();
  }

  /** Sends a request that the node can answer only as a member with contact to ZooKeeper. */
  private void checkNode() throws IOException {
    var answer = new FutureTask<>(() -> driver.node().call(new NodeRequest.Discover()));
    driver.env().ioWhenPossible(answer);
    try {
      var _ = Await.within(answer, NODE_TIMEOUT, "asking its node");
    } catch (TimeoutException e) {
      throw new IOException("its node or ZooKeeper does not answer; see mirrorctl status", e);
    } finally {
      answer.cancel(true); // The interrupt closes the connection to a node that hangs.
    }
  }

  private void resign() {
    if (term != null) {
      endTerm();
      try {
        election.resign();
      } catch (KubernetesClientException e) {
        LOG.log(Level.DEBUG, "cannot release the lease, so it will expire: {0}", e.getMessage());
      }
    }
  }

  private void elect() {
    if (!election.tryToLead()) {
      endTerm();
    } else if (term == null) {
      LOG.log(Level.INFO, "this host now provisions the volumes of Kubernetes");
      var started = new Term(client, controller, driver, events);
      term = started;
      Provisioner.start(started);
      PersistentVolumeDeleter.start(started);
      VolumeExpander.start(started);
      Snapshotter.start(started);
      CapacityPublisher.start(started);
    }
  }

  private void endTerm() {
    if (term != null) {
      LOG.log(Level.INFO, "this host no longer provisions the volumes of Kubernetes");
      term.end();
      term = null;
    }
  }

  private void report(String problem) {
    if (!problem.equals(lastProblem)) {
      LOG.log(Level.WARNING, "this host cannot provision volumes: {0}", problem);
      lastProblem = problem;
    }
  }

  /** Returns false if the reconcilers were closed. */
  private boolean awaitNextRenewal() {
    lock.lock();
    try {
      if (!closed) {
        driver.env().await(lock, closing, RENEWAL_INTERVAL.toNanos());
      }
      return !closed;
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      return false;
    } finally {
      lock.unlock();
    }
  }
}
