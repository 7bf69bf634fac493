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
record NodeNumberAssignment(
    Store store, String name, OptionalInt requestedNumber, InstantSource clock) {
  private static final String QUERY_DESCRIPTION = "the node's number";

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
    Optional<StoreEntry> names = Await.response(store.read(NodeNumberMap.PATH), QUERY_DESCRIPTION);
    Optional<StoreEntry> times =
        Await.response(store.read(NodeLastSeenTimes.PATH), QUERY_DESCRIPTION);
    NodeNumberMap known = decodeOrDefault(names, NodeNumberMap::decode, NodeNumberMap.NONE);
    NodeLastSeenTimes lastSeen =
        decodeOrDefault(times, NodeLastSeenTimes::decode, NodeLastSeenTimes.NONE);
    ClusterRoster roster = Await.response(ClusterRoster.read(store), "the list of cluster members");
    Optional<Integer> existing = known.numberOf(name);
    int number =
        existing.isPresent()
            ? checkMatchesRequest(existing.get())
            : choose(known, lastSeen, roster);
    NodeNumberMap next = existing.isPresent() ? known : known.with(number, name);

    // A node that has a number records its presence in the same commit, so that it keeps the
    // number.
    List<StoreOp> ops = new ArrayList<>();
    ops.add(
        existing.isPresent()
            ? new StoreOp.Check(NodeNumberMap.PATH, names.orElseThrow().version())
            : write(NodeNumberMap.PATH, next.encode(), names));
    var present = new TreeSet<>(roster.nodes());
    present.add(number);
    ops.add(
        write(NodeLastSeenTimes.PATH, lastSeen.withSeen(present, clock.millis()).encode(), times));
    if (existing.isEmpty() && known.names().containsKey(number)) {
      roster.versionCheck().ifPresent(ops::add);
    }
    try {
      return Await.response(store.commit(ops), QUERY_DESCRIPTION) instanceof CommitResult.Committed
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

  private static <T> T decodeOrDefault(
      Optional<StoreEntry> entry, Function<Bytes, T> decoder, T none) throws IOException {
    try {
      return entry.map(StoreEntry::data).map(decoder).orElse(none);
    } catch (IllegalArgumentException e) {
      throw new IOException("the names of the nodes cannot be read: " + e.getMessage(), e);
    }
  }

  private int checkMatchesRequest(int number) throws CommandException {
    if (requestedNumber.isPresent() && requestedNumber.getAsInt() != number) {
      throw refused(
          "--node-number is %d, but node %s has number %d; omit --node-number"
              .formatted(requestedNumber.getAsInt(), name, number));
    }
    return number;
  }

  private int choose(NodeNumberMap known, NodeLastSeenTimes lastSeen, ClusterRoster roster)
      throws IOException {
    Optional<Integer> free = known.lowestFreeNumber();
    if (requestedNumber.isPresent()) {
      int number = requestedNumber.getAsInt();
      String other = known.names().get(number);
      if (other != null
          && (free.isPresent() || !reusePolicy(known, lastSeen, roster).isReusable(number))) {
        throw refused(
            "number %d belongs to node %s; choose another, or omit --node-number"
                .formatted(number, other));
      }
      return number;
    }
    if (free.isPresent()) {
      return free.get();
    }
    NodeNumberReusePolicy reuse = reusePolicy(known, lastSeen, roster);
    return reuse
        .longestOffline()
        .orElseThrow(() ->
            refused(
                ("all %d node numbers are assigned, and none can be reassigned to node"
                        + " %s now: %s; try again when one of those nodes has been down for %d s")
                    .formatted(
                        NodeNumberMap.MAX_NUMBER,
                        name,
                        reuse.describeObstacles(),
                        NodeNumberReusePolicy.RESTART_GRACE_PERIOD.toSeconds())));
  }

  private NodeNumberReusePolicy reusePolicy(
      NodeNumberMap known, NodeLastSeenTimes lastSeen, ClusterRoster roster) throws IOException {
    return new NodeNumberReusePolicy(
        known,
        roster,
        Await.response(SlotOccupancyReader.read(store), "the slots of the nodes"),
        lastSeen,
        clock.millis());
  }

  private static CommandException refused(String text) {
    return new CommandException(ExitCode.FAILED, text);
  }
}
