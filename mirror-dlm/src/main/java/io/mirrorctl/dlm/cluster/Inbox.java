package io.mirrorctl.dlm.cluster;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.dlm.log.DlmLogger;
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
import io.mirrorctl.dlm.message.Envelope;
import io.mirrorctl.dlm.message.MemberReport;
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
import java.util.stream.Collectors;

/**
 * Does what other nodes' messages, and their coming and going, ask of the array: one after the
 * other, on threads that may block.
 *
 * <p>Known limit: if this node alone has lost a disk server, it cannot have the disk failed while
 * it owes an answer to another node. It waits for the server, and is ejected after 35 s.
 */
final class Inbox implements MessageListener {
  private static final System.Logger LOG = DlmLogger.of(Inbox.class);

  private final DiskPaths paths;
  private final IncomingDisks incoming;
  private final Executor sequence;
  private final Consumer<String> halt;
  private volatile Optional<ArrayControl> control = Optional.empty();

  /** Also when it is closed. */
  private volatile Optional<ArrayControl> assembled = Optional.empty();

  /** Touched in the sequence, as is what follows. */
  private final PeerWindows peers = new PeerWindows();

  private final DiskNameParts diskName = new DiskNameParts();

  /** Sequence of the last proposal that was passed to the array. */
  private int proposal;

  /**
   * The node that proposed it; if it leaves without having made the change, the change is dropped.
   */
  private int proposer = -1;

  /** The node that has this one's I/O held. */
  private int holder = -1;

  /** This node is no member any more: it answers nothing, as its I/O may still be under way. */
  private volatile boolean halted;

  /**
   * Since the array was closed another node has made a change, by which all know that writes from
   * here may have missed a member; touched in the sequence.
   */
  private boolean told;

  /**
   * @param halt ends this node's part in the cluster at once
   */
  Inbox(DiskPaths paths, IncomingDisks incoming, Env env, Consumer<String> halt) {
    this.paths = paths;
    this.incoming = incoming;
    this.halt = halt;
    sequence = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** The array is assembled. */
  void open(ArrayControl opened) {
    control = Optional.of(opened);
    assembled = control;
  }

  /** The array is closed: what others do is not to be done here, but may have to wait. */
  void close() {
    control = Optional.empty();
  }

  void halt() {
    halted = true;
    close();
  }

  boolean isHalted() {
    return halted;
  }

  /** What asks things of the array, while it is open. */
  Optional<ArrayControl> control() {
    return control;
  }

  /** Another node copies nothing any more. */
  void forget(int slot) {
    sequence.execute(() -> {
      peers.forget(slot);
      control.ifPresent(c -> {
        c.suspend(slot, List.of());
        if (slot == proposer) {
          c.withdraw();
        }
        if (slot == holder) {
          holder = -1;
        }
      });
    });
  }

  @Override
  public CompletableFuture<Answer> receive(Envelope envelope) {
    var answer = new CompletableFuture<Answer>();
    sequence.execute(() -> {
      try {
        Answer given = control.map(c -> apply(c, envelope)).orElseGet(() -> closed(envelope));
        if (!halted) {
          answer.complete(given);
        }
      } catch (RuntimeException | Error e) {
        answer.completeExceptionally(e);
      }
    });
    return answer;
  }

  private Answer closed(Envelope envelope) {
    switch (envelope.message()) {
      case Hold _ -> {
        if (!told) {
          return Answer.Lost.UNTOLD;
        }
      }
      case MetadataUpdated _ -> told = true;
      case ClusterMessage.NewDisk(UUID device, int _) -> {
        if (assembled.filter(array -> array.mayChange(device)).isPresent()) {
          return Answer.refused(IncomingDisks.STILL_OUT);
        }
      }
      default -> {}
    }
    return new Answer.Accepted();
  }

  private Answer apply(ArrayControl array, Envelope envelope) {
    switch (envelope.message()) {
      case Hold(var _, long _, var failing) -> {
        ArrayControl.Held held = array.hold(set(failing), envelope.sender() == holder);
        holder = envelope.sender();
        var losses = new MemberReport(bits(held.failing()), held.missed());
        if (!losses.equals(MemberReport.NONE)) {
          return new Answer.Lost(losses);
        }
      }
      case MetadataUpdated(long events, int _) -> {
        try {
          array.settle(events);
        } catch (IOException e) {
          return cannotFollow(e.getMessage());
        }
      }
      case Resume _ -> {
        holder = -1;
        array.resume();
      }
      case Resyncing(var windows) ->
          array.suspend(envelope.sender(), peers.told(envelope.sender(), windows));
      case ResyncFinished() -> {
        peers.forget(envelope.sender());
        array.suspend(envelope.sender(), List.of());
      }
      case ClusterMessage.Abort(int sequence) -> {
        if (sequence == proposal) {
          array.withdraw();
        }
      }
      case ClusterMessage.ResyncStart _,
          ClusterMessage.BitmapNeedsSync _,
          ClusterMessage.ChangeCapacity _ -> {}
      case ClusterMessage.Application message -> {
        return ChecksumMessages.answer(message, array::checksums);
      }
      case ClusterMessage.DiskName part -> diskName.add(part);
      case ClusterMessage.NewDisk(UUID device, int number) -> {
        proposed(envelope);
        return incoming.find(array, device, number, diskName.take());
      }
      case ClusterMessage.Remove(int number) -> {
        proposed(envelope);
        try {
          array.letGo(number);
        } catch (IOException e) {
          LOG.log(Level.WARNING, "a member cannot be removed: {0}", e.getMessage());
          return Answer.refused("member %d is in use".formatted(number));
        }
      }
      case ClusterMessage.Rewrite(int slot) -> {
        try {
          array.rewrite(slot);
        } catch (IOException e) {
          halt.accept("what the members tell cannot be written once more: " + e.getMessage());
          return Answer.refused(e.getMessage());
        }
      }
      case ClusterMessage.Probe(int number) -> {
        if (paths.isReached(array, number)) {
          return Answer.refused(DiskPaths.REACHED);
        }
      }
      case ClusterMessage.Cut cut -> {
        return LostWays.answer(cut, array, paths);
      }
      case BitmapResize(long sectors, long chunkSectors) -> {
        proposed(envelope);
        return resize(array, new BitmapGeometry(sectors, chunkSectors * SectorRange.SECTOR_BYTES));
      }
    }
    return new Answer.Accepted();
  }

  private void proposed(Envelope envelope) {
    proposal = envelope.sequence();
    proposer = envelope.sender();
  }

  private static Answer resize(ArrayControl array, BitmapGeometry next) {
    try {
      OptionalInt tooSmall = array.resize(next);
      return tooSmall.isPresent()
          ? Answer.refused(BitmapResize.tooSmall(tooSmall.getAsInt()))
          : new Answer.Accepted();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "the array cannot get another size: {0}", e.getMessage());
      return Answer.refused("it cannot follow, see its log");
    }
  }

  /**
   * A fact cannot be refused. Nothing is in flight, as I/O is held: a node that gives up the array
   * here has done what was asked.
   */
  private Answer cannotFollow(String reason) {
    if (paths.areChecked()) {
      paths.lose(new DiskPaths.Loss(Optional.empty(), Optional.empty(), reason));
      return new Answer.Accepted();
    }
    halt.accept("a change of the members cannot be followed: " + reason);
    return Answer.refused(reason);
  }

  static Bits256 bits(Set<Integer> numbers) {
    return Bits256.of(numbers.stream().mapToInt(Integer::intValue).toArray());
  }

  static Set<Integer> set(Bits256 numbers) {
    return numbers.stream().boxed().collect(Collectors.toSet());
  }

  /** A name that comes in several messages. By one thread at a time. */
  private static final class DiskNameParts {
    private final ByteArrayOutputStream bytes = new ByteArrayOutputStream();

    void add(DiskName part) {
      if (part.part() == 0) {
        bytes.reset(); // of one whose sender died
      }
      bytes.writeBytes(part.text().toArray());
    }

    /** The name, to be used once. */
    String take() {
      String name = bytes.toString(StandardCharsets.UTF_8);
      bytes.reset();
      return name;
    }
  }

  /**
   * Where other nodes copy, by their messages. A message has a mask of the window announced last
   * only: an earlier window keeps the mask it was announced with. For a node that joined later and
   * missed that mask, the whole window counts.
   *
   * <p>Threading: one thread at a time.
   */
  static final class PeerWindows {
    /** By slot: the parts of each window. */
    private final Map<Integer, Map<SectorRange, List<SectorRange>>> known = new HashMap<>();

    /** The node of this slot has announced these windows; returns exactly where it copies. */
    List<SectorRange> told(int slot, ResyncWindows windows) {
      Map<SectorRange, List<SectorRange>> before = known.getOrDefault(slot, Map.of());
      Map<SectorRange, List<SectorRange>> now = new HashMap<>();
      for (SectorRange window : windows.ranges()) {
        now.put(window, before.getOrDefault(window, List.of(window)));
      }
      now.put(windows.ranges().getLast(), windows.lastParts());
      known.put(slot, now);
      List<SectorRange> parts = new ArrayList<>();
      now.values().forEach(parts::addAll);
      return parts;
    }

    /** The node of this slot copies nothing, or the slot is nobody's. */
    void forget(int slot) {
      known.remove(slot);
    }
  }
}
