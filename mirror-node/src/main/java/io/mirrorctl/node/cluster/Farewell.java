package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.toSet;

import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.Roll;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.InstantSource;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.UnaryOperator;

/**
 * Keeps when a node went, and whether it died: operators want to know, and its number does not go
 * to another name while it may just be starting again. Blocks. What fails is no harm: the number
 * goes sooner, and nobody misses the node.
 *
 * @param own number of this node
 */
record Farewell(Store store, int own, InstantSource clock) {
  private static final System.Logger LOG = System.getLogger(Farewell.class.getName());
  private static final Duration LIMIT = Duration.ofSeconds(5);
  private static final String WHAT = "when nodes were there";

  /** Another has died: one of those that are left keeps it. Earlier releases keep nothing. */
  void died(Incarnation dead) {
    int number = dead.node();
    try {
      Roll roll = Await.answer(Roll.read(store), LIMIT, WHAT);
      Set<Integer> keepers = Sets.difference(roll.nodes(), roll.unaware());
      if (keepers.stream().min(Integer::compare).equals(Optional.of(own))) {
        keep(seen -> seen.withLost(number, clock.millis()));
        // this writes and then reads, and so does ejected: one of the two sees the other
        if (Await.answer(store.read(ejection(dead)), LIMIT, WHAT).isPresent()) {
          var _ = giveUp(number);
        }
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record when node {0} went down: {1}", number, e.getMessage());
    }
  }

  /** An operator has put it out: nobody waits for its return, before or after it is dead. */
  void ejected(Incarnation victim) {
    try {
      var mark = new Op.Create(ejection(victim), Bytes.EMPTY, Op.Life.EPHEMERAL);
      CommitResult _ = Await.answer(store.commit(List.of(mark)), LIMIT, WHAT); // or it is there
      var _ = giveUp(victim.node());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record that {0} was ejected: {1}", victim, e.getMessage());
    }
  }

  private static String ejection(Incarnation victim) {
    return "/ejected-%d-%d".formatted(victim.node(), victim.number());
  }

  /** This node is about to leave. */
  void leaves() {
    try {
      keep(seen -> seen.with(Set.of(own), clock.millis()));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot record when this node left: {0}", e.getMessage());
    }
  }

  /** Nobody waits for the return of a dead node any more; false if nobody did. */
  boolean giveUp(int number) throws IOException {
    boolean lost = seen(store).isLost(number);
    if (lost) {
      keep(seen -> seen.withGivenUp(number));
    }
    return lost;
  }

  /** The nodes that have a name and are not in the cluster. */
  static List<AwayNode> away(Membership membership) throws IOException {
    Store store = membership.store();
    NodeNumbers known = NodeNames.read(store, LIMIT);
    LastSeen seen = seen(store);
    Set<Integer> there =
        Await.answer(membership.diagnostics(), LIMIT, "the members").peers().stream()
            .map(peer -> peer.node().node())
            .collect(toSet());
    return known.names().entrySet().stream()
        .filter(named -> !there.contains(named.getKey()))
        .map(named ->
            new AwayNode(
                named.getValue(),
                named.getKey(),
                seen.of(named.getKey()),
                seen.isLost(named.getKey())))
        .toList();
  }

  private void keep(UnaryOperator<LastSeen> change) throws IOException {
    boolean kept = false;
    while (!kept) {
      Optional<Entry> entry = Await.answer(store.read(LastSeen.PATH), LIMIT, WHAT);
      if (entry.isEmpty()) {
        return; // nobody of this release has claimed a number
      }
      LastSeen seen = change.apply(decode(entry.get()));
      kept =
          Await.answer(
                  store.commit(
                      List.of(new Op.Put(LastSeen.PATH, seen.encode(), entry.get().version()))),
                  LIMIT,
                  WHAT)
              instanceof CommitResult.Committed;
    }
  }

  /** What is kept. */
  static LastSeen seen(Store store) throws IOException {
    Optional<Entry> entry = Await.answer(store.read(LastSeen.PATH), LIMIT, WHAT);
    return entry.isPresent() ? decode(entry.get()) : LastSeen.NONE;
  }

  private static LastSeen decode(Entry entry) throws IOException {
    try {
      return LastSeen.decode(entry.data());
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}
