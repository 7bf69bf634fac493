package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableSortedSet.toImmutableSortedSet;
import static java.util.Comparator.naturalOrder;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import com.google.common.collect.Sets;
import io.mirrorctl.cluster.PartitionRule.Side;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage.Application;
import io.mirrorctl.dlm.message.ClusterMessage.Cut;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * The protocol that picks one side of a network partition, in which the nodes reach ZooKeeper but
 * not the same members (docs/protocols/array.md, A partition). The node that holds the token
 * collects a {@link PathReport} from every node and applies the {@link PartitionRule}. If its own
 * side wins, it makes the other nodes leave the array, and then fails the members that its side
 * cannot reach.
 *
 * <p>The losing nodes leave while they handle a message, so they do not need the token. Otherwise,
 * the takeover from the first of them could hold the token while it waits for an unreachable
 * member, and the others could not leave.
 *
 * <p>The messages are {@link Application} messages, for the reason given in {@link
 * ChecksumMessages}. A node refuses them if it has an explicit {@link PathPolicy}, and no side is
 * picked then. The reports are too long for an answer, so the nodes exchange them through a
 * ZooKeeper record.
 *
 * <p>Threading: any thread except the event loop. The caller of a method with a handle must hold
 * the token for a member change. All methods except {@link #setClients} block.
 */
final class PartitionResolver {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(PartitionResolver.class);

  /** Asks every node to probe the members and to add its report to the record. */
  private static final byte SURVEY = 3;

  /** Asks one node to close its sessions with unreachable servers, and to report them. */
  private static final byte DISCONNECT = 4;

  /** Tells one node that those sessions are terminated, and that it must leave the array. */
  private static final byte LEAVE = 5;

  private static final int MESSAGE_BYTES = 3;
  private static final String ACTION = "exchanging reports on the reachable disks";
  private static final String CAUSE = "the array continues on another side of a network partition";

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final DiskPathFailureCheck pathCheck;
  private final ClusterTextRecordStore records;
  private final String key;
  private volatile ArrayClients clients = ArrayClients.NONE;

  /** The report that this node gave last in response to a message. */
  private volatile @Nullable PathReport given;

  PartitionResolver(
      Lockspace.Node node,
      UUID array,
      Lockspace lockspace,
      BitmapSlotLocks slots,
      DiskPathFailureCheck pathCheck) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.pathCheck = pathCheck;
    this.records = ClusterTextRecordStore.overwritingUnreadable(node, "paths");
    this.key = array.toString();
  }

  void setClients(ArrayClients next) {
    clients = next;
  }

  // ---- The node that holds the token

  /**
   * The result of a survey.
   *
   * @param side the winning side
   * @param losers the slots of the nodes that do not belong to that side
   * @param reached the members that this node has reached
   */
  private record Decision(Side side, List<Integer> losers, Set<Integer> reached) {}

  /** Returns whether a side has to be picked, so that this node must not simply leave the array. */
  boolean isPartitioned(ArrayTokenLock.Handle held, ArrayControl array) throws IOException {
    return decide(held, array).isPresent();
  }

  /**
   * Continues the array on this node's side if that side wins, no member that it would lose may be
   * merely slow, and all other nodes can leave promptly. Otherwise, this method fails no member,
   * and the caller may try again.
   */
  void tryToKeepArray(ArrayTokenLock.Handle held, ArrayControl array) throws IOException {
    Optional<Decision> won =
        decide(held, array).filter(this::isWon).filter(one -> !mayFailSlowDisk(array, one));
    if (won.isPresent() && stopLosers(held, array, won.get().losers())) {
      excludeOtherMembers(array, won.get().side());
    }
  }

  /**
   * Decides whether this node keeps the array, when it can no longer wait. If the result is true,
   * the members outside the winning side are being failed. That change stops or ejects any node
   * that could not leave. If the result is false, the caller must abandon the array, and the
   * requests that would delay that have been ended where possible.
   */
  boolean keepArrayOrPrepareToLeave(ArrayTokenLock.Handle held, ArrayControl array)
      throws IOException {
    Optional<Decision> won = decide(held, array).filter(this::isWon);
    if (won.isPresent()) {
      boolean _ = stopLosers(held, array, won.get().losers());
      excludeOtherMembers(array, won.get().side());
      return true;
    }
    for (Cut cut : disconnect(array, pathCheck.reachableMembers(array))) {
      if (LostConnectionHandler.isTerminatedByPeer(held, cut)) {
        abandonSession(array, cut);
      }
    }
    return false;
  }

  private boolean isWon(Decision decision) {
    return decision.side().slots().contains(lockspace.slot());
  }

  private boolean mayFailSlowDisk(ArrayControl array, Decision decision) {
    return Sets.difference(array.receiving(), decision.reached()).stream()
        .anyMatch(number -> pathCheck.mayStillRespond(array, number));
  }

  private Optional<Decision> decide(ArrayTokenLock.Handle held, ArrayControl array)
      throws IOException {
    List<PathReport> reports = new ArrayList<>(collect(held, List.of(message(SURVEY, 0))));
    if (reports.isEmpty()) {
      return Optional.empty();
    }
    PathReport own = report(array);
    reports.add(own);
    return PartitionRule.choose(reports)
        .map(side ->
            new Decision(
                side,
                reports.stream()
                    .map(PathReport::slot)
                    .filter(slot -> !side.slots().contains(slot))
                    .sorted()
                    .toList(),
                own.reached()));
  }

  /**
   * Sends messages, and returns the reports that the other nodes store in response. The result is
   * empty if a node refuses.
   */
  private List<PathReport> collect(ArrayTokenLock.Handle held, List<Application> messages)
      throws IOException {
    // A node that died while it held the token may have left reports behind.
    records.update(key, ACTION, _ -> Optional.empty());
    boolean accepted = true;
    for (Application message : messages) {
      accepted = accepted && held.propose(message).isEmpty();
    }
    Optional<String> stored =
        Await.uninterruptibly(records.read(key), ACTION).map(ClusterTextRecord::text);
    records.update(key, ACTION, _ -> Optional.empty());
    Set<Integer> present = slots.peerSlots();
    return accepted
        ? decode(stored).stream().filter(report -> present.contains(report.slot())).toList()
        : List.of();
  }

  private static List<PathReport> decode(Optional<String> stored) {
    try {
      return stored.map(PathReport::decode).orElse(List.of());
    } catch (IllegalArgumentException e) {
      LOG.log(Level.WARNING, "ignoring unreadable reports on disk paths: {0}", e.getMessage());
      return List.of();
    }
  }

  /** Makes the given nodes leave the array, and returns whether all of them have left. */
  private boolean stopLosers(ArrayTokenLock.Handle held, ArrayControl array, List<Integer> losers)
      throws IOException {
    // A node may be needed to terminate the session of another, so none leaves before this ends.
    List<Integer> terminated = new ArrayList<>();
    for (PathReport loser :
        collect(held, losers.stream().map(slot -> message(DISCONNECT, slot)).toList())) {
      if (terminateAll(held, array, loser.lostSessions())) {
        terminated.add(loser.slot());
      }
    }
    int left = 0;
    for (int slot : terminated) {
      left += held.propose(message(LEAVE, slot)).isEmpty() ? 1 : 0;
    }
    return left == losers.size();
  }

  private boolean terminateAll(ArrayTokenLock.Handle held, ArrayControl array, List<Cut> sessions)
      throws IOException {
    for (Cut cut : sessions) {
      if (!LostConnectionHandler.terminate(cut, array, pathCheck)
          && !LostConnectionHandler.isTerminatedByPeer(held, cut)) {
        return false;
      }
    }
    return true;
  }

  private void excludeOtherMembers(ArrayControl array, Side side) {
    Set<Integer> others =
        ImmutableSortedSet.copyOf(Sets.difference(array.receiving(), side.members()));
    LOG.log(
        Level.WARNING,
        "{0}: the network is partitioned; the nodes in slots {1} keep the array (clients: {2},"
            + " copies: {3}), and members {4} are failed",
        lockspace.name(),
        side.slots(),
        side.clients(),
        side.copies(),
        others);
    array.exclude(others, "it is on another side of a network partition");
  }

  private static Application message(byte kind, int slot) {
    ByteBuffer content = ByteBuffer.allocate(MESSAGE_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    return new Application(Bytes.of(content.put(kind).putShort((short) slot).array()));
  }

  // ---- The other nodes

  /** Handles a message from the given slot. Returns empty if the message has another purpose. */
  Optional<Answer> answer(Application message, int sender, ArrayControl array) {
    ByteBuffer content = message.content().buffer().order(ByteOrder.LITTLE_ENDIAN);
    if (content.remaining() != MESSAGE_BYTES || content.get(0) < SURVEY || content.get(0) > LEAVE) {
      return Optional.empty();
    }
    byte kind = content.get(0);
    PathReport last = given;
    try {
      if (kind == SURVEY) {
        PathReport report = report(array);
        if (hasUnstoppableRequests(array, report)) {
          return Optional.of(Answer.refused("requests to a disk have not returned"));
        }
        give(report);
      } else if (Short.toUnsignedInt(content.getShort(1)) == lockspace.slot()) {
        if (last == null) {
          return Optional.of(Answer.refused("no survey has taken place"));
        } else if (kind == DISCONNECT) {
          give(last.withLostSessions(disconnect(array, last.reached())));
        } else {
          leave(array, last, sender);
        }
      }
      return Optional.of(new Answer.Accepted());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot report the reachable members: {0}", e.getMessage());
      return Optional.of(Answer.refused("the report cannot be stored"));
    }
  }

  /**
   * Returns whether requests hang on a member whose sessions no server can terminate. This node
   * must not be made to leave then, because its writes could reach the winners' disk at any time.
   */
  private static boolean hasUnstoppableRequests(ArrayControl array, PathReport report) {
    Set<Integer> hung =
        Sets.filter(Sets.difference(array.receiving(), report.reached()), array::isUnresponsive);
    return Sets.union(hung, array.withAbandonedWrites()).stream()
        .anyMatch(number -> array.sessions(number).isEmpty());
  }

  private void give(PathReport report) throws IOException {
    given = report;
    records.update(
        key,
        ACTION,
        stored -> {
          List<PathReport> all = new ArrayList<>(decode(stored));
          all.removeIf(other -> other.slot() == report.slot());
          all.add(report);
          return Optional.of(PathReport.encode(all));
        });
  }

  private void leave(ArrayControl array, PathReport report, int winner) {
    Optional<Integer> unreachable =
        Sets.difference(array.receiving(), report.reached()).stream().min(naturalOrder());
    report.lostSessions().forEach(cut -> abandonSession(array, cut));
    pathCheck.abandonArray(
        new DiskPathFailureCheck.PathLoss(unreachable, Optional.of(winner), CAUSE));
  }

  // ---- Both

  private PathReport report(ArrayControl array) throws IOException {
    Set<Integer> receiving = array.receiving();
    ImmutableSortedSet<Integer> reached = pathCheck.reachableMembers(array);
    ImmutableSortedSet<Integer> copies =
        reached.stream()
            .filter(number -> array.canDoWithout(Sets.difference(receiving, Set.of(number))))
            .collect(toImmutableSortedSet(naturalOrder()));
    int count = clients.count();
    boolean mayHaveToMove = count > 0 && !reached.containsAll(receiving);
    return new PathReport(
        lockspace.slot(),
        count,
        reached,
        copies,
        mayHaveToMove ? unusableSlots() : ImmutableSortedSet.of(),
        ImmutableList.of());
  }

  private ImmutableSortedSet<Integer> unusableSlots() {
    return lockspace.view().slotsIn(SlotState.Member.class).entrySet().stream()
        .filter(peer -> peer.getKey() != lockspace.slot())
        .filter(peer -> !clients.canUse(peer.getValue().node()))
        .map(Map.Entry::getKey)
        .collect(toImmutableSortedSet(naturalOrder()));
  }

  /**
   * Closes the sessions with the members that this node has not reached, and returns them. A
   * session can still look alive, for example if the network drops only large packets.
   */
  private static List<Cut> disconnect(ArrayControl array, Set<Integer> reached) {
    List<Cut> sessions = new ArrayList<>();
    for (int number : Sets.difference(array.receiving(), reached)) {
      array
          .sessions(number)
          .flatMap(DiskServerSessionRecovery::disconnect)
          .ifPresent(lost -> sessions.add(new Cut(number, lost)));
    }
    return sessions;
  }

  private static void abandonSession(ArrayControl array, Cut terminated) {
    // If the device has reconnected, its requests complete normally.
    array
        .sessions(terminated.number())
        .ifPresent(sessions -> sessions.abandonWithoutProbing(terminated.session()));
  }
}
