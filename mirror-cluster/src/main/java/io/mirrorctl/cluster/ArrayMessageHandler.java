package io.mirrorctl.cluster;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.Bits256;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.message.ClusterMessage.DiskName;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.MetadataUpdated;
import io.mirrorctl.dlm.message.ClusterMessage.Resume;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncFinished;
import io.mirrorctl.dlm.message.ClusterMessage.Resyncing;
import io.mirrorctl.dlm.message.DiskFailureReport;
import io.mirrorctl.dlm.message.Envelope;
import io.mirrorctl.dlm.message.MessageListener;
import io.mirrorctl.dlm.message.ResyncWindows;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/**
 * The handler that updates the array when other nodes send messages, join or leave. It processes
 * one event at a time, on threads that are allowed to block.
 *
 * <p>Known limitation: this node cannot mark a disk as failed while another node is waiting for
 * this node's reply. If only this node loses its connection to a disk server during that time, it
 * keeps waiting for the server. As a result, this node does not reply and is ejected after 35
 * seconds.
 */
final class ArrayMessageHandler implements MessageListener {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ArrayMessageHandler.class);

  private final DiskPathFailureCheck pathCheck;
  private final NewDiskFencingGuard newDiskGuard;
  private final Executor sequence;
  private final Consumer<String> halt;
  private volatile Optional<ArrayControl> control = Optional.empty();
  private volatile Supplier<Answer> claimAnswer = () -> Answer.refused("the node is joining");

  /** The assembled array. This reference is kept even after the array has been closed. */
  private volatile Optional<ArrayControl> assembled = Optional.empty();

  /**
   * The ranges that other nodes are copying. Only the sequential executor accesses this field and
   * the fields that are declared after it.
   */
  private final PeerWindows peerWindows = new PeerWindows();

  private final DiskNameParts diskName = new DiskNameParts();

  /** The sequence number of the last proposal that was passed to the array. */
  private int proposalSequence;

  /** The sequence number of the last message about a snapshot's hold. */
  private int snapshotSequence = -1;

  /**
   * The slot of the node that made the last proposal. If that node leaves without making the
   * proposed change, the proposal is withdrawn.
   */
  private int proposerSlot = -1;

  /** The slot of the node that has suspended this node's I/O. */
  private int holderSlot = -1;

  /**
   * Whether this node is no longer a cluster member. A halted node might still have I/O in flight.
   * It therefore does not reply to messages, because other nodes could mistake a reply for
   * confirmation that its I/O has stopped.
   */
  private volatile boolean halted;

  /**
   * Whether all nodes have learned that some of this node's writes might not have reached every
   * disk. After this node closes the array, the other nodes are notified of those writes during the
   * next change of member disks. Accessed only on the sequential executor.
   */
  private boolean lossReported;

  /**
   * Creates the handler.
   *
   * @param halt ends this node's cluster membership immediately
   */
  ArrayMessageHandler(
      DiskPathFailureCheck pathCheck,
      NewDiskFencingGuard newDiskGuard,
      Env env,
      Consumer<String> halt) {
    this.pathCheck = pathCheck;
    this.newDiskGuard = newDiskGuard;
    this.halt = halt;
    sequence = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** Starts applying messages to the array, which has been assembled. */
  void open(ArrayControl opened) {
    control = Optional.of(opened);
    assembled = control;
  }

  /**
   * Stops applying messages because the array is closed. Even after this call, a node that wants to
   * change the array's members might have to wait for this node.
   */
  void close() {
    control = Optional.empty();
  }

  void halt() {
    halted = true;
    close();
  }

  /** Sets the source of this node's answers to nodes that want to become the sole writer. */
  void answerClaimsWith(Supplier<Answer> source) {
    claimAnswer = source;
  }

  boolean isHalted() {
    return halted;
  }

  /** Returns the control interface of the array, or empty if the array is not open. */
  Optional<ArrayControl> control() {
    return control;
  }

  /** Records that another node is no longer copying anything. */
  void forget(int slot) {
    sequence.execute(() -> {
      peerWindows.forget(slot);
      control.ifPresent(c -> {
        c.suspend(slot, List.of());
        if (slot == proposerSlot) {
          c.withdraw();
        }
        if (slot == holderSlot) {
          holderSlot = -1;
        }
      });
    });
  }

  @Override
  public CompletableFuture<Answer> receive(Envelope envelope) {
    var answer = new CompletableFuture<Answer>();
    sequence.execute(() -> {
      try {
        Answer given =
            control.map(c -> apply(c, envelope)).orElseGet(() -> answerWhileClosed(envelope));
        if (!halted) {
          answer.complete(given);
        }
      } catch (RuntimeException | Error e) {
        answer.completeExceptionally(e);
      }
    });
    return answer;
  }

  private Answer answerWhileClosed(Envelope envelope) {
    switch (envelope.message()) {
      case Hold _ -> {
        if (!lossReported) {
          return Answer.Lost.UNKNOWN;
        }
      }
      case MetadataUpdated _ -> lossReported = true;
      case ClusterMessage.NewDisk(UUID device, int _) -> {
        if (assembled.filter(array -> array.mayChange(device)).isPresent()) {
          return Answer.refused(NewDiskFencingGuard.WRITES_IN_FLIGHT);
        }
      }
      case ClusterMessage.Application message when SnapshotHoldCoordinator.handles(message) -> {
        return SnapshotHoldCoordinator.answer(message, Optional.empty());
      }
      default -> {}
    }
    return new Answer.Accepted();
  }

  private Answer apply(ArrayControl array, Envelope envelope) {
    switch (envelope.message()) {
      case Hold(var _, long _, var failing) -> {
        ArrayControl.Held held = array.hold(toSet(failing), envelope.sender() == holderSlot);
        holderSlot = envelope.sender();
        var losses = new DiskFailureReport(toBits(held.failing()), held.missed());
        if (!losses.equals(DiskFailureReport.NONE)) {
          return new Answer.Lost(losses);
        }
      }
      case MetadataUpdated(long events, int _) -> {
        try {
          array.settle(events);
        } catch (IOException e) {
          return onApplyFailure(e.getMessage());
        }
      }
      case Resume _ -> {
        holderSlot = -1;
        array.resume();
      }
      case Resyncing(var windows) ->
          array.suspend(envelope.sender(), peerWindows.update(envelope.sender(), windows));
      case ResyncFinished() -> {
        peerWindows.forget(envelope.sender());
        array.suspend(envelope.sender(), List.of());
      }
      case ClusterMessage.Abort(int sequence) -> {
        if (sequence == proposalSequence) {
          array.withdraw();
        }
        if (sequence == snapshotSequence) {
          var _ = array.snapshotHold().end();
        }
      }
      case ClusterMessage.ResyncStart _,
          ClusterMessage.BitmapNeedsSync _,
          ClusterMessage.ChangeCapacity _ -> {}
      case ClusterMessage.Application message when message.equals(ChecksumMessages.claim()) -> {
        return claimAnswer.get();
      }
      case ClusterMessage.Application message when SnapshotHoldCoordinator.handles(message) -> {
        snapshotSequence = envelope.sequence();
        return SnapshotHoldCoordinator.answer(message, Optional.of(array));
      }
      case ClusterMessage.Application message -> {
        return pathCheck
            .partitions()
            .flatMap(partitions -> partitions.answer(message, envelope.sender(), array))
            .orElseGet(() -> ChecksumMessages.answer(message, array::checksums));
      }
      case ClusterMessage.DiskName part -> diskName.add(part);
      case ClusterMessage.NewDisk(UUID device, int number) -> {
        recordProposal(envelope);
        return newDiskGuard.find(array, device, number, diskName.take());
      }
      case ClusterMessage.Remove(int number) -> {
        recordProposal(envelope);
        try {
          array.prepareRemoval(number);
        } catch (IOException e) {
          LOG.log(Level.WARNING, "a member cannot be removed: {0}", e.getMessage());
          return Answer.refused("member %d is in use".formatted(number));
        }
      }
      case ClusterMessage.Rewrite(int slot) -> {
        try {
          array.rewrite(slot);
        } catch (IOException e) {
          halt.accept("cannot rewrite the metadata on the members: " + e.getMessage());
          return Answer.refused(e.getMessage());
        }
      }
      case ClusterMessage.Probe(int number) -> {
        if (pathCheck.isReachable(array, number)) {
          return Answer.refused(DiskPathFailureCheck.REACHABLE_REASON);
        }
      }
      case ClusterMessage.Cut cut -> {
        return LostConnectionHandler.answer(cut, array, pathCheck);
      }
      case BitmapResize(long sectors, long chunkSectors) -> {
        recordProposal(envelope);
        return resize(array, new BitmapGeometry(sectors, chunkSectors * SectorRange.SECTOR_BYTES));
      }
    }
    return new Answer.Accepted();
  }

  private void recordProposal(Envelope envelope) {
    proposalSequence = envelope.sequence();
    proposerSlot = envelope.sender();
  }

  private static Answer resize(ArrayControl array, BitmapGeometry next) {
    try {
      OptionalInt tooSmall = array.resize(next);
      return tooSmall.isPresent()
          ? Answer.refused(BitmapResize.tooSmall(tooSmall.getAsInt()))
          : new Answer.Accepted();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "the array cannot be resized: {0}", e.getMessage());
      return Answer.refused("the node cannot resize the array; see its log");
    }
  }

  /**
   * Handles a mandatory message ({@link ClusterMessage.Fact}) that this node cannot apply. A node
   * is not allowed to refuse a mandatory message, but it can stop using the array instead. Stopping
   * is safe while such a message is handled, because the node's I/O is suspended and no request is
   * in flight.
   */
  private Answer onApplyFailure(String reason) {
    if (pathCheck.isEnabled()) {
      pathCheck.abandonArray(
          new DiskPathFailureCheck.PathLoss(Optional.empty(), Optional.empty(), reason));
      return new Answer.Accepted();
    }
    halt.accept("cannot apply a change to the array's members: " + reason);
    return Answer.refused(reason);
  }

  static Bits256 toBits(Set<Integer> numbers) {
    return Bits256.of(numbers.stream().mapToInt(Integer::intValue).toArray());
  }

  static Set<Integer> toSet(Bits256 numbers) {
    return numbers.stream().boxed().collect(Collectors.toSet());
  }

  /**
   * A buffer for a disk name that arrives in several messages. Only one thread at a time is allowed
   * to use the buffer.
   */
  private static final class DiskNameParts {
    private final ByteArrayOutputStream bytes = new ByteArrayOutputStream();

    void add(DiskName part) {
      if (part.part() == 0) {
        bytes.reset(); // Discard any partial name whose sender died.
      }
      bytes.writeBytes(part.text().toArray());
    }

    /** Returns the name and clears the buffer. */
    String take() {
      String name = bytes.toString(StandardCharsets.UTF_8);
      bytes.reset();
      return name;
    }
  }

  /**
   * The ranges that other nodes have announced as their resync windows. A node announces a resync
   * window, optionally with a bit mask that shows which parts of the window it will copy. Each
   * message carries a mask only for the newest window, so this class remembers the masks of earlier
   * windows. If this node joined too late to receive a window's mask, it assumes that the whole
   * window is being copied.
   *
   * <p>Threading: may be used by one thread at a time.
   */
  static final class PeerWindows {
    /**
     * The ranges that are being copied within each resync window, keyed by the slot of the copying
     * node.
     */
    private final Map<Integer, Map<SectorRange, List<SectorRange>>> rangesBySlot = new HashMap<>();

    /**
     * Records the resync windows that another node, identified by its slot, has announced. Returns
     * the exact ranges that the other node is copying.
     */
    List<SectorRange> update(int slot, ResyncWindows windows) {
      Map<SectorRange, List<SectorRange>> before = rangesBySlot.getOrDefault(slot, Map.of());
      Map<SectorRange, List<SectorRange>> now = new HashMap<>();
      for (SectorRange window : windows.ranges()) {
        now.put(window, before.getOrDefault(window, List.of(window)));
      }
      now.put(windows.ranges().getLast(), windows.lastParts());
      rangesBySlot.put(slot, now);
      List<SectorRange> parts = new ArrayList<>();
      now.values().forEach(parts::addAll);
      return parts;
    }

    /** Records that the node in the given slot is not copying, or that the slot is free. */
    void forget(int slot) {
      rangesBySlot.remove(slot);
    }
  }
}
