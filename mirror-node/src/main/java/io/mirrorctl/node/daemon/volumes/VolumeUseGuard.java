package io.mirrorctl.node.daemon.volumes;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.volumes.DeletionRequests.Request;
import io.mirrorctl.node.daemon.volumes.VolumeUsers.Purpose;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/**
 * Ensures that no client uses a volume while it is being deleted or rolled back. The command's node
 * publishes a request. Every node then {@linkplain VolumeUsers bars} the volume, and answers
 * whether it has a user. The bar remains until the request has ended and, if the volume was
 * deleted, until the node has stopped it.
 *
 * <p>Threading: any thread.
 */
final class VolumeUseGuard {
  private static final System.Logger LOG = System.getLogger(VolumeUseGuard.class.getName());
  private static final Duration ANSWER_TIMEOUT = Duration.ofSeconds(60);
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(5);
  private static final Backoff POLLS = new Backoff(Duration.ofMillis(5), Duration.ofMillis(200));

  /** What the guard needs to know about the node's volumes. */
  interface Context {
    /** Returns whether the name belongs to an array other than this volume, on this node. */
    boolean isTakenByOther(String volume, UUID uuid);

    /** Returns whether this node still runs a volume that its current record no longer declares. */
    boolean isRunningAfterDeletion(UUID uuid) throws IOException;
  }

  private final Optional<ClusterMembership> membership;
  private final VolumeUsers users;
  private final Context context;
  private final Env env;
  private final AtomicBoolean outdated = new AtomicBoolean(true);

  /** Serializes refreshes. It is not a monitor, because its holder waits for ZooKeeper. */
  private final ReentrantLock refreshing = new ReentrantLock();

  /** The requests of the commands that are running on this node. */
  private final Set<Request> own = ConcurrentHashMap.newKeySet();

  /** The requests for which this node bars a volume. */
  @GuardedBy("refreshing")
  private final Set<Request> honoured = new LinkedHashSet<>();

  private final Set<Request> answered = ConcurrentHashMap.newKeySet();

  @GuardedBy("refreshing")
  private @Nullable ClusterNode watching;

  VolumeUseGuard(
      Optional<ClusterMembership> membership, VolumeUsers users, Context context, Env env) {
    this.membership = membership;
    this.users = users;
    this.context = context;
    this.env = env;
  }

  /**
   * Makes all nodes refuse new users of a volume until the result is closed, or until this node's
   * incarnation ends.
   *
   * @throws ArrayException if the volume has a user, or a node does not answer
   */
  Closeable hold(String volume, UUID uuid, Purpose purpose)
      throws IOException, InterruptedException {
    // A bar can make a takeover fail, so a volume that is known to be in use never gets one.
    checkUnused(volume, uuid, purpose, Optional.empty());
    return ask(volume, uuid, purpose, Optional.empty(), true);
  }

  /**
   * Fails like {@link #hold}, but no node refuses a client, so the result can be outdated.
   *
   * @param detaching a host that will detach the volume before a rollback
   */
  void checkUnused(String volume, UUID uuid, Purpose purpose, Optional<String> detaching)
      throws IOException, InterruptedException {
    ask(volume, uuid, purpose, detaching, false).close();
  }

  private Closeable ask(
      String volume, UUID uuid, Purpose purpose, Optional<String> detaching, boolean bars)
      throws IOException, InterruptedException {
    Optional<ClusterNode> node = clusterNode();
    Request request =
        node.map(self -> requests(self).newRequest(volume, uuid, purpose, bars))
            .orElseGet(() -> new Request(env.randomUuid().toString(), volume, uuid, purpose, bars));
    own.add(request);
    try {
      if (node.isPresent()) {
        requests(node.get()).publish(request);
      }
      refresh();
      refuseIfUsed(request, objectionTo(request));
      if (node.isPresent()) {
        awaitAnswers(node.get(), request);
      }
      Optional<String> reservation =
          switch (purpose) {
            case DELETION -> users.findReservation(volume, uuid, node);
            case ROLLBACK, DEMOTION -> users.findReturningHost(volume, uuid, node, detaching);
          };
      refuseIfUsed(request, reservation.orElse(""));
      return () -> {
        release(request);
        if (bars && purpose == Purpose.ROLLBACK) {
          node.ifPresent(self -> awaitAdmission(self, request));
        }
      };
    } catch (IOException | InterruptedException | RuntimeException | Error e) {
      release(request);
      throw e;
    }
  }

  private Optional<ClusterNode> clusterNode() throws IOException {
    return membership.isPresent() ? Optional.of(membership.get().node()) : Optional.empty();
  }

  private void release(Request request) {
    own.remove(request);
    refreshQuietly();
  }

  /** Waits briefly until the other nodes have lifted their bars, because clients return next. */
  private void awaitAdmission(ClusterNode node, Request request) {
    long deadline = env.millis() + RELEASE_TIMEOUT.toMillis();
    try {
      for (Duration pause = POLLS.first();
          env.millis() < deadline && requests(node).hasAnswers(request);
          pause = POLLS.after(pause)) {
        env.sleep(pause);
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot determine whether all nodes admit clients again", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Returns how this node's clients prevent a request, or an empty text. */
  private String objectionTo(Request request) throws IOException {
    Optional<String> user =
        switch (request.purpose()) {
          case DELETION -> users.find(request.volume(), request.uuid(), clusterNode());
          case ROLLBACK, DEMOTION ->
              users.findConnected(request.volume(), request.uuid(), request.bars());
        };
    return user.orElse("");
  }

  private static void refuseIfUsed(Request request, String objection) throws ArrayException {
    if (!objection.isEmpty()) {
      throw ArrayException.refused(
          "%s cannot be %s, because %s"
              .formatted(request.volume(), request.purpose().participle(), objection));
    }
  }

  /**
   * Waits for the other nodes. One that joins later reads the request before it starts a volume.
   */
  private void awaitAnswers(ClusterNode node, Request request)
      throws IOException, InterruptedException {
    DeletionRequests requests = requests(node);
    long start = env.millis();
    for (Incarnation peer :
        Await.response(node.membership().clusterInfo(), "querying the cluster membership")
            .active()) {
      String name = membership.orElseThrow().nameOf(peer.node());
      for (Duration pause = POLLS.first(); !peer.equals(node.self()); pause = POLLS.after(pause)) {
        Optional<String> answer = requests.answerOf(request, peer.number());
        refuseIfUsed(request, answer.orElse(""));
        if (answer.isPresent() || node.lockspaceContext().standing().isGone(peer.number())) {
          break;
        }
        if (env.millis() - start >= ANSWER_TIMEOUT.toMillis()) {
          throw ArrayException.failed(
              "%s was not %s, because node %s has not reported whether it is in use; check that node with mirrorctl status, and try again"
                  .formatted(request.volume(), request.purpose().participle(), name));
        }
        env.sleep(pause);
      }
    }
  }

  /** Follows the requests if one may have changed. Call this periodically; it retries failures. */
  void maintain() {
    if (outdated.getAndSet(false) || isPending()) {
      refreshQuietly();
    }
  }

  private boolean isPending() {
    refreshing.lock();
    try {
      return !honoured.isEmpty() || (watching != null && watching.endReason().isPresent());
    } finally {
      refreshing.unlock();
    }
  }

  private void refreshQuietly() {
    try {
      refresh();
    } catch (IOException e) {
      outdated.set(true);
      LOG.log(Level.DEBUG, "cannot follow the requests to delete volumes; will retry", e);
    }
  }

  /** Reads the current requests, updates the bars, and answers the other nodes. */
  void refresh() throws IOException {
    refreshing.lock();
    try {
      followRequests();
    } finally {
      refreshing.unlock();
    }
  }

  @GuardedBy("refreshing")
  private void followRequests() throws IOException {
    if (membership.isEmpty()) {
      honour(new LinkedHashSet<>(own));
      return;
    }
    ClusterNode node = membership.get().node();
    DeletionRequests requests = requests(node);
    if (!node.equals(watching)) {
      requests.watch(() -> env.ioWhenPossible(this::refreshQuietly));
      watching = node;
    }
    Set<Request> current = new LinkedHashSet<>();
    DeletionRequests.Entries entries = requests.read();
    for (Request request : entries.requests()) {
      if (requests.isOwn(request) && !own.contains(request)) {
        requests.withdraw(request);
      } else {
        current.add(request);
      }
    }
    honour(current);
    requests.removeOutdatedAnswers(entries);
    answered.retainAll(current);
    for (Request request : current) {
      if (!requests.isOwn(request) && answered.add(request)) {
        // The search for users may wait for an array, which must not delay the other volumes.
        env.ioWhenPossible(() -> answer(requests, request));
      }
    }
  }

  @GuardedBy("refreshing")
  private void honour(Set<Request> current) throws IOException {
    honoured.addAll(current.stream().filter(Request::bars).toList());
    try {
      for (Request request : List.copyOf(honoured)) {
        if (!current.contains(request) && !context.isRunningAfterDeletion(request.uuid())) {
          honoured.remove(request);
        }
      }
    } finally {
      users.bar(
          honoured.stream()
              .filter(request -> !context.isTakenByOther(request.volume(), request.uuid()))
              .collect(Collectors.toMap(Request::volume, Request::purpose, (first, _) -> first)));
    }
  }

  private void answer(DeletionRequests requests, Request request) {
    try {
      requests.answer(request, objectionTo(request));
    } catch (IOException e) {
      answered.remove(request);
      outdated.set(true);
      LOG.log(Level.DEBUG, "cannot answer a request to delete a volume; will retry", e);
    }
  }

  private static DeletionRequests requests(ClusterNode node) {
    return new DeletionRequests(node.lockspaceContext());
  }
}
