package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.node.daemon.volumes.VolumeUsers.Purpose;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The ZooKeeper entries with which a node asks the other nodes whether a volume may be deleted or
 * rolled back, as one incarnation sees them. All entries are ephemeral, so a request ends with its
 * sender. See docs/reference/formats.md.
 *
 * <p>Threading: any thread except the event loop.
 */
record DeletionRequests(Lockspace.Node node) {
  private static final String ROOT = "/deleting";
  private static final String ACTION = "exchanging requests to delete a volume";
  private static final char ANSWER_SEPARATOR = '@';

  /** Ends the ID of a request that bars nothing. Earlier releases answer it like any other. */
  private static final String QUERY_SUFFIX = ".query";

  /** Follows the random part of the ID of a rollback's request. */
  private static final String ROLLBACK_MARK = ".rollback";

  private static final String DEMOTION_MARK = ".demotion";

  /**
   * A request to report the clients of a volume.
   *
   * @param id distinguishes this request from all others
   * @param bars whether the nodes must also refuse new clients
   */
  record Request(String id, String volume, UUID uuid, Purpose purpose, boolean bars) {}

  /** Calls a listener, which must not block, whenever an entry may have changed. */
  void watch(Runnable listener) throws IOException {
    node.store().onSession(_ -> listener.run());
    var _ =
        Await.response(node.store().watch(ROOT, WatchDepth.SUBTREE, _ -> listener.run()), ACTION);
  }

  /** Returns a request that has not been published yet. */
  Request newRequest(String volume, UUID uuid, Purpose purpose, boolean bars) {
    String suffix =
        switch (purpose) {
              case DELETION -> "";
              case ROLLBACK -> ROLLBACK_MARK;
              case DEMOTION -> DEMOTION_MARK;
            }
            + (bars ? "" : QUERY_SUFFIX);
    return new Request(ownPrefix() + node.env().randomUuid() + suffix, volume, uuid, purpose, bars);
  }

  /** Publishes a request. If this method fails, the request may exist nevertheless. */
  void publish(Request request) throws IOException {
    boolean _ = commit(new StoreOp.Create(ROOT, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
    if (!create(request.id(), request.uuid() + " " + request.volume())) {
      throw new IOException(ACTION + " failed, because this node is no longer in the cluster");
    }
  }

  /** Returns whether this incarnation has sent the request. */
  boolean isOwn(Request request) {
    return request.id().startsWith(ownPrefix());
  }

  /** All requests, and the names of this incarnation's answers to withdrawn ones. */
  record Entries(List<Request> requests, List<String> outdatedAnswers) {}

  Entries read() throws IOException {
    List<String> names = Await.response(node.store().children(ROOT), ACTION);
    List<Request> requests = new ArrayList<>();
    List<String> outdated = new ArrayList<>();
    for (String name : names) {
      int separator = name.indexOf(ANSWER_SEPARATOR);
      if (separator < 0) {
        text(name).flatMap(text -> decode(name, text)).ifPresent(requests::add);
      } else {
        String id = name.substring(0, separator);
        if (name.equals(answerName(id, self())) && !names.contains(id)) {
          outdated.add(name);
        }
      }
    }
    return new Entries(requests, outdated);
  }

  /** Shows the senders of withdrawn requests that this node admits clients again. */
  void removeOutdatedAnswers(Entries entries) throws IOException {
    for (String name : entries.outdatedAnswers()) {
      remove(name);
    }
  }

  boolean hasAnswers(Request request) throws IOException {
    return Await.response(node.store().children(ROOT), ACTION).stream()
        .anyMatch(name -> name.startsWith(request.id() + ANSWER_SEPARATOR));
  }

  private static Optional<Request> decode(String id, String text) {
    int space = text.indexOf(' ');
    String name = text.substring(space + 1);
    Purpose purpose =
        id.contains(ROLLBACK_MARK)
            ? Purpose.ROLLBACK
            : id.contains(DEMOTION_MARK) ? Purpose.DEMOTION : Purpose.DELETION;
    boolean bars = !id.endsWith(QUERY_SUFFIX);
    try {
      return Optional.of(
          new Request(
              id, name, UUID.fromString(text.substring(0, Math.max(0, space))), purpose, bars));
    } catch (IllegalArgumentException unreadable) {
      return Optional.empty();
    }
  }

  void withdraw(Request request) throws IOException {
    remove(request.id());
  }

  /**
   * Publishes this incarnation's answer.
   *
   * @param objection why the volume must not be deleted, or an empty text
   */
  void answer(Request request, String objection) throws IOException {
    boolean _ = create(answerName(request.id(), self()), objection);
  }

  /** Returns the {@linkplain #answer answer} of an incarnation, if it has given one. */
  Optional<String> answerOf(Request request, long incarnation) throws IOException {
    return text(answerName(request.id(), incarnation));
  }

  long self() {
    return node.standing().incarnation();
  }

  private String ownPrefix() {
    return self() + ".";
  }

  private static String answerName(String id, long incarnation) {
    return id + ANSWER_SEPARATOR + incarnation;
  }

  private Optional<String> text(String name) throws IOException {
    return Await.response(node.store().read(ROOT + "/" + name), ACTION)
        .map(StoreEntry::data)
        .map(Bytes::text);
  }

  private boolean create(String name, String text) throws IOException {
    return commit(
        new StoreOp.Create(ROOT + "/" + name, Bytes.utf8(text), StoreOp.Lifetime.EPHEMERAL));
  }

  private void remove(String name) throws IOException {
    // These entries are never rewritten, so they keep their first version.
    boolean _ = commit(new StoreOp.Delete(ROOT + "/" + name, 0));
  }

  /** Returns whether the change was made. An existing entry stems from an earlier attempt. */
  private boolean commit(StoreOp change) throws IOException {
    CommitResult result =
        Reconnection.commit(node.store(), List.of(node.standing().check(), change), ACTION);
    return !(result instanceof CommitResult.Refused refused)
        || refused.reason() == CommitResult.Reason.EXISTS;
  }
}
