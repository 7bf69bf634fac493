package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ClusterPort.Committed;
import io.mirrorctl.core.array.ClusterPort.Incoming;
import io.mirrorctl.core.array.ClusterPort.SetChange;
import io.mirrorctl.core.array.ClusterPort.Work;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.message.ClusterMessage.Change;
import io.mirrorctl.dlm.message.ClusterMessage.DiskName;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.MetadataUpdated;
import io.mirrorctl.dlm.message.ClusterMessage.NewDisk;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.ClusterMessage.Resume;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.message.MemberReport;
import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * Changes of the set of members, on all nodes or on none: hold, settle, resume
 * (docs/protocols/array.md, A change of members). A node that begins one and cannot end it halts:
 * the others see a death, and put right what it left.
 */
final class Changes {
  /** As long as other nodes have for an answer: nobody may keep the token for hanging I/O. */
  private static final Duration LIMIT = ArrayJoin.ANSWER_LIMIT;

  private final Token token;
  private final Inbox inbox;
  private final DiskPaths paths;
  private final InSyncRegistry registry;
  private final Env env;
  private final Consumer<String> halt;

  /**
   * @param halt ends this node's part in the cluster at once
   */
  Changes(
      Token token,
      Inbox inbox,
      DiskPaths paths,
      InSyncRegistry registry,
      Env env,
      Consumer<String> halt) {
    this.token = token;
    this.inbox = inbox;
    this.paths = paths;
    this.registry = registry;
    this.env = env;
    this.halt = halt;
  }

  private interface Task<T> {
    T run() throws IOException;
  }

  /** Does what only this node's own member I/O can hold up. */
  private <T> T limited(String what, Task<T> work) throws IOException {
    Future<?> limit =
        env.after(
            LIMIT,
            () ->
                halt.accept(
                    "%s: member I/O has not returned in %d s".formatted(what, LIMIT.toSeconds())));
    try {
      return work.run();
    } finally {
      limit.cancel(false);
    }
  }

  private void runLimited(String what, Work work) throws IOException {
    Void _ =
        limited(
            what,
            () -> {
              work.run();
              return null;
            });
  }

  void transact(SetChange change) throws IOException {
    Set<Integer> suspects = change.suspects();
    try {
      paths.look(inbox.control(), suspects);
      transactWithToken(change);
    } catch (IOException e) {
      if (inbox.control().isPresent() && !paths.isLost()) {
        halt.accept("a change of the members: " + e.getMessage());
      }
      throw e;
    } finally {
      paths.forget(suspects);
    }
  }

  private void transactWithToken(SetChange change) throws IOException {
    try (Token.Held held = token.takeAlone()) {
      prepare(held);
      boolean made = false;
      while (!made && !change.isDone() && isPossible(held, change)) {
        paths.checkNotLost();
        Set<Integer> suspects = change.suspects();
        paths.check(held, inbox.control(), suspects);
        change.confirm(suspects);
        made = make(held, change);
      }
    }
  }

  /** Before a change: this node still has the array, and no dead node's change is half done. */
  private void prepare(Token.Held held) throws IOException {
    paths.checkNotLost();
    if (inbox.control().isPresent()) {
      settle(held);
    }
  }

  /** Whether all nodes have the incoming disks, and let go of the members that leave. */
  private boolean isPossible(Token.Held held, SetChange change) throws IOException {
    List<Incoming> incoming =
        limited("looking at an incoming disk", () -> List.copyOf(change.incoming()));
    if (change.isDone()) {
      return false;
    }
    for (Incoming member : incoming) {
      Optional<Delivery.Refused> refused = announce(held, member);
      if (refused.isPresent()) {
        if (refused.get().reason().equals(NewDisk.NOT_FOUND)) {
          change.unseen(refused.get().slot());
        } else {
          change.refused(refused.get().slot(), refused.get().reason());
        }
        return false;
      }
    }
    for (int number : change.leaving()) {
      Optional<Delivery.Refused> refused = held.propose(new Remove(number));
      if (refused.isPresent()) {
        change.refused(refused.get().slot(), refused.get().reason());
        return false;
      }
    }
    Optional<BitmapGeometry> resized = change.resized();
    return resized.isEmpty() || isPossible(held, change, resized.get());
  }

  /** Whether all nodes can give the array another size. */
  private static boolean isPossible(Token.Held held, SetChange change, BitmapGeometry next)
      throws IOException {
    Optional<Delivery.Refused> refused =
        held.propose(new BitmapResize(next.syncSizeSectors(), next.chunkSectors()));
    if (refused.isEmpty()) {
      return true;
    }
    int slot = refused.get().slot();
    OptionalInt tooSmall = BitmapResize.tooSmall(refused.get().reason());
    if (tooSmall.isPresent()) {
      change.tooSmall(slot, tooSmall.getAsInt());
    } else {
      change.refused(slot, refused.get().reason());
    }
    return false;
  }

  private static Optional<Delivery.Refused> announce(Token.Held held, Incoming member)
      throws IOException {
    for (DiskName part : DiskName.of(member.disk())) {
      Optional<Delivery.Refused> refused = held.propose(part);
      if (refused.isPresent()) {
        return refused;
      }
    }
    return held.propose(new NewDisk(member.device(), member.number()));
  }

  /** Runs it under the token; limited, as it may do I/O. */
  void exclusively(Work work) throws IOException {
    try (Token.Held held = token.takeAlone()) {
      prepare(held);
      runLimited("writing to an incoming disk", work);
    }
  }

  /** False if a member has failed meanwhile that no other node was asked about. */
  private boolean make(Token.Held held, SetChange change) throws IOException {
    runLimited("holding I/O", change::hold);
    if (!change.suspects().isEmpty()) {
      change.resume();
      return false;
    }
    boolean made = false;
    try {
      holdOthers(
          held,
          () -> hold(Change.OTHER, change.events(), change.failing()),
          told -> goBy(change, told));
      Committed done = limited("a change of the members", change::commit);
      held.finish(new Resume(tell(held, done, change::conclude)));
      made = true;
      return true;
    } finally {
      if (!made) {
        halt.accept("a change of the members of the array could not be made");
      }
      change.resume();
    }
  }

  private static Hold hold(Change other, long events, Set<Integer> failing) {
    return new Hold(failing.isEmpty() ? other : Change.FAILED, events, Inbox.bits(failing));
  }

  private static void goBy(SetChange change, MemberReport told) {
    if (!told.failing().isEmpty()) {
      change.alsoFailing(Inbox.set(told.failing()));
    }
    if (told.missed()) {
      change.missed();
    }
  }

  /**
   * Returns when the other nodes have nothing under way. A node that reports an unresponsive member
   * may still have requests in flight there. That node is asked again, as the member may have to
   * stay.
   */
  private static void holdOthers(
      Token.Held held, Supplier<Hold> message, Consumer<MemberReport> listener) throws IOException {
    var known = new HashSet<Integer>();
    boolean news = true;
    while (news) {
      MemberReport told = held.send(message.get());
      listener.accept(told);
      news = known.addAll(Inbox.set(told.failing()));
    }
  }

  /** Members that are to be failed and turn out to be the last ones have to answer all nodes. */
  private Committed agree(Token.Held held, ArrayControl array, Set<Integer> failing)
      throws IOException {
    var _ = hold(array, failing, true);
    Optional<Committed> agreed = limited("agreeing upon the members", () -> array.agree(failing));
    if (agreed.isPresent()) {
      return agreed.get();
    }
    if (failing.isEmpty()) {
      throw new IOException("no member with all data is reached");
    }
    holdOthers(held, () -> hold(Change.REGROUPED, 0, Set.of()), _ -> {});
    return agree(held, array, Set.of());
  }

  /** Returns which further members have failed here. */
  private Set<Integer> hold(ArrayControl array, Set<Integer> failing, boolean again)
      throws IOException {
    return limited("holding I/O", () -> array.hold(failing, again).failing());
  }

  /** These members, if the array has others; else they have to answer. */
  private static Set<Integer> expendable(ArrayControl array, Set<Integer> members) {
    return array.canDoWithout(members) ? Set.copyOf(members) : Set.of();
  }

  /**
   * Records the change in ZooKeeper, has all nodes adopt it, and then finalizes the superblocks.
   * I/O is held, so no write is acknowledged before the cluster knows which disks lack it.
   *
   * @return the events that they show in the end
   */
  private long tell(Token.Held held, Committed first, Task<Optional<Committed>> conclude)
      throws IOException {
    Committed told = first;
    Optional<Committed> next = Optional.of(first);
    while (next.isPresent()) {
      told = next.get();
      registry.record(told.inSync());
      var _ = held.send(new MetadataUpdated(told.events(), told.source()));
      next = limited("ending a change of the members", conclude);
    }
    return told.events();
  }

  /** Puts right what a node left that died in the middle of a change, if one did. */
  void settleIfInterrupted(Token.Held held) throws IOException {
    ReentrantLock alone = held.changing();
    alone.lock();
    try {
      settle(held);
    } finally {
      alone.unlock();
    }
  }

  private void settle(Token.Held held) throws IOException {
    if (!held.interrupted()) {
      return;
    }
    ArrayControl array =
        inbox.control().orElseThrow(() -> new IOException("the array is closed on this node"));
    paths.check(held, Optional.of(array), paths.unreached());
    boolean settled = false;
    try {
      Set<Integer> lost = new HashSet<>(hold(array, Set.of(), false));
      holdOthers(
          held,
          () -> hold(Change.REGROUPED, 0, expendable(array, lost)),
          told -> lost.addAll(Inbox.set(told.failing())));
      Committed agreed = agree(held, array, expendable(array, lost));
      var _ = held.send(new Resume(tell(held, agreed, array::conclude)));
      held.settled();
      settled = true;
    } finally {
      if (!settled) {
        halt.accept("what a dead node left half done could not be put right");
      }
      array.resume();
    }
  }
}
