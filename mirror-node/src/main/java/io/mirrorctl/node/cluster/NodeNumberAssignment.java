package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.SlotOccupancyReader;
import io.mirrorctl.dlm.member.ClusterRoster;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.TreeSet;
import java.util.function.Function;

/**
 * The blocking procedure that looks up a node's number by its name, or assigns a number to the
 * name.
 */
record NodeNumberAssignment(Store store, String name, OptionalInt wanted, InstantSource clock) {
  private static final String WHAT = "the node's number";

  /** A node's assigned number, together with the numbers of all nodes. */
  record Claimed(int number, NodeNumberMap numbers) {}

  Claimed run() throws IOException {
    while (true) {
      Optional<Claimed> claimed = attempt();
      if (claimed.isPresent()) {
        return claimed.get();
      }
    }
  }

  /**
   * Makes one attempt. Returns an empty result if another node changed the entries first, or if the
   * outcome of the commit is unknown.
   */
  private Optional<Claimed> attempt() throws IOException {
    Optional<StoreEntry> names = Await.answer(store.read(NodeNumberMap.PATH), WHAT);
    Optional<StoreEntry> times = Await.answer(store.read(NodeLastSeenTimes.PATH), WHAT);
    NodeNumberMap known = decoded(names, NodeNumberMap::decode, NodeNumberMap.NONE);
    NodeLastSeenTimes seen = decoded(times, NodeLastSeenTimes::decode, NodeLastSeenTimes.NONE);
    ClusterRoster roll = Await.answer(ClusterRoster.read(store), "the list of cluster members");
    Optional<Integer> own = known.numberOf(name);
    int number = own.isPresent() ? own(own.get()) : choose(known, seen, roll);
    NodeNumberMap next = own.isPresent() ? known : known.with(number, name);

    // A node that has a number records its presence in the same commit, so that it keeps the
    // number.
    List<StoreOp> ops = new ArrayList<>();
    ops.add(
        own.isPresent()
            ? new StoreOp.Check(NodeNumberMap.PATH, names.orElseThrow().version())
            : write(NodeNumberMap.PATH, next.encode(), names));
    var there = new TreeSet<>(roll.nodes());
    there.add(number);
    ops.add(write(NodeLastSeenTimes.PATH, seen.with(there, clock.millis()).encode(), times));
    if (own.isEmpty() && known.names().containsKey(number)) {
      roll.unchanged().ifPresent(ops::add);
    }
    try {
      return Await.answer(store.commit(ops), WHAT) instanceof CommitResult.Committed
          ? Optional.of(new Claimed(number, next))
          : Optional.empty();
    } catch (IOException e) {
      if (!(e.getCause() instanceof OutcomeUnknownException)) {
        throw e;
      }
      return Optional.empty();
    }
  }

  private static StoreOp write(String path, Bytes data, Optional<StoreEntry> before) {
    return before.isPresent()
        ? new StoreOp.Put(path, data, before.get().version())
        : new StoreOp.Create(path, data, StoreOp.Lifetime.PERSISTENT);
  }

  private static <T> T decoded(Optional<StoreEntry> entry, Function<Bytes, T> decoder, T none)
      throws IOException {
    try {
      return entry.map(StoreEntry::data).map(decoder).orElse(none);
    } catch (IllegalArgumentException e) {
      throw new IOException("the names of the nodes cannot be read: " + e.getMessage(), e);
    }
  }

  private int own(int number) throws CommandException {
    if (wanted.isPresent() && wanted.getAsInt() != number) {
      throw refused(
          "--node-number is %d, but node %s has number %d; omit --node-number"
              .formatted(wanted.getAsInt(), name, number));
    }
    return number;
  }

  private int choose(NodeNumberMap known, NodeLastSeenTimes seen, ClusterRoster roll)
      throws IOException {
    Optional<Integer> free = known.free();
    if (wanted.isPresent()) {
      int number = wanted.getAsInt();
      String other = known.names().get(number);
      if (other != null && (free.isPresent() || !reuse(known, seen, roll).isVacant(number))) {
        throw refused(
            "number %d belongs to node %s; choose another, or omit --node-number"
                .formatted(number, other));
      }
      return number;
    }
    if (free.isPresent()) {
      return free.get();
    }
    NodeNumberReusePolicy reuse = reuse(known, seen, roll);
    return reuse
        .longestOffline()
        .orElseThrow(() ->
            refused(
                ("all %d node numbers are assigned, and none can be reassigned to node"
                        + " %s now: %s; try again when one of those nodes has been down for %d s")
                    .formatted(
                        NodeNumberMap.HIGHEST,
                        name,
                        reuse.obstacles(),
                        NodeNumberReusePolicy.RESTART.toSeconds())));
  }

  private NodeNumberReusePolicy reuse(
      NodeNumberMap known, NodeLastSeenTimes seen, ClusterRoster roll) throws IOException {
    if (!roll.unaware().isEmpty()) {
      throw refused(
          ("all %d node numbers are assigned, and none can be reassigned while nodes of"
                  + " an earlier release are in the cluster: %s; restart them with this release")
              .formatted(
                  NodeNumberMap.HIGHEST,
                  String.join(", ", roll.unaware().stream().sorted().map(known::nameOf).toList())));
    }
    return new NodeNumberReusePolicy(
        known,
        roll,
        Await.answer(SlotOccupancyReader.read(store), "the slots of the nodes"),
        seen,
        clock.millis());
  }

  private static CommandException refused(String text) {
    return new CommandException(ExitCode.FAILED, text);
  }
}
