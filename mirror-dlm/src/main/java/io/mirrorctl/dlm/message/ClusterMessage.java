package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.stream.IntStream;

/**
 * A message that a node broadcasts to the other members of a lockspace. Nodes that share an array
 * use the same message types as Linux's md-cluster. Three additional messages change the set of
 * member disks (docs/protocols/array.md, A change of members). Programs with their own lockspace
 * send {@link Application} messages.
 *
 * <p>A {@link Proposal} is a message that any receiver is allowed to refuse. If one receiver
 * refuses, all nodes undo the proposed change. A {@link Fact} is a message about something that has
 * already happened. A node that cannot apply such a message halts (docs/protocols/messages.md,
 * Answers).
 *
 * <p>Sizes are in sectors of 512 bytes. Member disks are numbered from 0 to 255.
 *
 * <p>Later releases may add message types and record components. To stay compatible, give every
 * {@code switch} a {@code default} branch, and use accessors instead of record patterns.
 */
@Api
public sealed interface ClusterMessage {

  /** A message that a receiver is allowed to refuse. */
  sealed interface Proposal extends ClusterMessage {}

  /** A message that a receiver must not refuse. */
  sealed interface Fact extends ClusterMessage {}

  /**
   * Proposes to add a disk under the given member number, or to resume writes to the disk that
   * already has that number. A node accepts the proposal if it has the disk or can find it. A node
   * refuses the proposal if earlier I/O to the disk is still in flight.
   *
   * @param device the UUID of the disk, as stored in its superblock
   */
  @Internal
  record NewDisk(UUID device, int number) implements Proposal {
    /**
     * The refusal reason that a node gives if it cannot find the disk. The sender can retry the
     * proposal.
     */
    public static final String NOT_FOUND = "not found";

    public NewDisk {
      checkNumber(number);
    }
  }

  /**
   * One part of a disk's name. Before a {@link NewDisk} message, the sender transmits its local
   * name for the disk, split into one or more parts.
   *
   * @param part the index of this part, counted from 0
   * @param parts the total number of parts
   * @param text 1 to 48 non-zero bytes of UTF-8, which may be split in the middle of a character
   */
  @Internal
  record DiskName(int part, int parts, Bytes text) implements Proposal {
    static final int MAX_BYTES = 48;

    public DiskName {
      checkArgument(
          part >= 0 && part < parts && parts <= 0xFFFF,
          "invalid part %s of %s of a name",
          part,
          parts);
      checkArgument(
          text.size() >= 1 && text.size() <= MAX_BYTES,
          "invalid part of a name: %s bytes",
          text.size());
      for (byte one : text.toArray()) {
        checkArgument(one != 0, "the name contains a zero byte");
      }
    }

    /** Splits a disk name into its parts. */
    public static List<DiskName> of(String disk) {
      byte[] bytes = disk.getBytes(StandardCharsets.UTF_8);
      int parts = Math.ceilDiv(bytes.length, MAX_BYTES);
      return IntStream.range(0, parts)
          .mapToObj(part ->
              new DiskName(
                  part,
                  parts,
                  Bytes.of(
                      Arrays.copyOfRange(
                          bytes,
                          part * MAX_BYTES,
                          Math.min(bytes.length, (part + 1) * MAX_BYTES)))))
          .toList();
    }
  }

  /**
   * Proposes to remove a member from the array. The member must be a spare or faulty disk, which
   * has no role in the mirror.
   */
  @Internal
  record Remove(int number) implements Proposal {
    public Remove {
      checkNumber(number);
    }
  }

  /**
   * Proposes that all nodes mark a member disk as failed, because the disk is failing on the
   * sending node. Each receiver probes the disk, and refuses the proposal with the reason {@code
   * reached} if the disk responds. A receiver accepts the proposal if its probe fails or times out.
   */
  @Internal
  record Probe(int number) implements Proposal {
    public Probe {
      checkNumber(number);
    }
  }

  /**
   * Reports that the sender has lost its session with a member's disk server. Each receiver asks
   * the disk server to terminate the lost session. The receiver's attempt succeeds if the server
   * terminates the session and the disk is reachable. Only a refusal can carry text, so a receiver
   * reports success by refusing the message with the reason {@code cut}. A receiver that accepts
   * the message could not confirm that the session was terminated.
   */
  @Internal
  record Cut(int number, LostSession session) implements Proposal {
    public Cut {
      checkNumber(number);
    }
  }

  /**
   * Proposes to resize the array, and therefore its bitmaps, to the given number of sectors. Each
   * node prepares for the new size or refuses.
   *
   * @param chunkSectors the number of sectors that one bit covers; a power of two
   */
  @Internal
  record BitmapResize(long sectors, long chunkSectors) implements Proposal {
    private static final String TOO_SMALL = "too small: ";

    /** Returns the refusal reason for a member that is too small for the new size. */
    public static String tooSmall(int member) {
      return TOO_SMALL + member;
    }

    /**
     * Parses a refusal reason and returns the number of the disk that is too small. Returns an
     * empty result for any other reason.
     */
    public static OptionalInt tooSmall(String reason) {
      try {
        return reason.startsWith(TOO_SMALL)
            ? OptionalInt.of(Integer.parseInt(reason.substring(TOO_SMALL.length())))
            : OptionalInt.empty();
      } catch (NumberFormatException e) {
        return OptionalInt.empty();
      }
    }

    public BitmapResize {
      checkSectors(sectors);
      checkArgument(
          Long.bitCount(chunkSectors) == 1 && chunkSectors <= 1L << 31,
          "%s sectors is not a valid chunk size",
          chunkSectors);
    }
  }

  /**
   * A message from an application to its instances on the other nodes. The channel does not
   * interpret the content. Application messages are refused in a lockspace that belongs to an
   * array. Nodes that run the first release of mirrorctl refuse application messages in every
   * lockspace.
   *
   * @param content at most {@link #MAX_BYTES} bytes
   */
  record Application(Bytes content) implements Proposal {
    /** The maximum size of the content, in bytes. */
    public static final int MAX_BYTES = 55;

    public Application {
      checkArgument(
          content.size() <= MAX_BYTES,
          "a message of %s bytes exceeds the limit of %s; send several messages in one"
              + " transaction, or send a reference to the data",
          content.size(),
          MAX_BYTES);
    }
  }

  /**
   * Announces that the sender holds the {@code resync} lock and is starting to resync. A waiting
   * spare may become active when the resync starts. This message type comes from Linux's
   * md-cluster. Arrays in mirrorctl neither send this message nor act on it, because the {@code
   * resync} lock already shows that a resync is running.
   */
  @Internal
  record ResyncStart() implements Proposal {}

  /**
   * The first step of a change to the set of member disks. Nodes that receive this message start no
   * new I/O to any member disk. The receivers wait for in-flight I/O to the remaining members, and
   * abandon I/O to the failing members.
   *
   * @param events the event count that the superblocks will have at the next step
   * @param failing the numbers of the failed members; empty for other kinds of change
   */
  @Internal
  record Hold(Change change, long events, Bits256 failing) implements Fact {
    public Hold {
      checkEvents(events);
      checkArgument(
          (change == Change.FAILED) != failing.isEmpty(), "%s with failing %s", change, failing);
    }
  }

  /** The kind of change to the set of members. */
  @Internal
  enum Change {
    /** Members have failed. */
    FAILED,
    /**
     * A change other than a disk failure or a node's death: members are added, become active or
     * change roles.
     */
    OTHER,
    /**
     * A change that makes the superblocks consistent again after a node died while changing the set
     * of member disks.
     */
    REGROUPED
  }

  /**
   * Announces that the superblocks have changed and are durable on all remaining members. Receivers
   * read and adopt the new superblocks. This message is the second step of a change to the set of
   * member disks. For a change that does not affect I/O, this is the only message that is sent.
   *
   * @param events the event count in the new superblocks
   * @param source the number of a member that has the new superblock
   */
  @Internal
  record MetadataUpdated(long events, int source) implements Fact {
    public MetadataUpdated {
      checkEvents(events);
      checkNumber(source);
    }
  }

  /**
   * The last step of a change to the set of member disks. This message resumes I/O.
   *
   * @param events the event count that the preceding {@link MetadataUpdated} message announced
   */
  @Internal
  record Resume(long events) implements Fact {
    public Resume {
      checkEvents(events);
    }
  }

  /**
   * Announces that a proposal was refused or that its sender has died. Nodes that applied the
   * proposal undo it.
   *
   * @param sequence the sequence number of the proposal
   */
  @Internal
  record Abort(int sequence) implements Fact {}

  /**
   * Announces the ranges that the sender is now resyncing. These ranges replace any ranges that the
   * sender announced earlier.
   */
  @Internal
  record Resyncing(ResyncWindows windows) implements Fact {}

  /** Announces that the sender is no longer resyncing. */
  @Internal
  record ResyncFinished() implements Fact {}

  /**
   * Announces that the sender is leaving while its bitmap slot still has dirty bits. This message
   * type comes from Linux's md-cluster. Arrays in mirrorctl neither send this message nor act on
   * it, because the slot's state already gives the same information.
   *
   * @param slot the slot whose bitmap must be taken over, from 0 to 65535
   */
  @Internal
  record BitmapNeedsSync(int slot) implements Fact {
    public BitmapNeedsSync {
      checkArgument(slot >= 0 && slot <= 0xFFFF, "%s is not a valid slot", slot);
    }
  }

  /**
   * Announces that stale data might have overwritten the array's metadata on the members. Each
   * receiver rewrites its own bitmap slot, and one receiver also rewrites the superblocks.
   *
   * @param slot the slot of the node that rewrites the superblocks, from 0 to 65535
   */
  @Internal
  record Rewrite(int slot) implements Fact {
    public Rewrite {
      checkArgument(slot >= 0 && slot <= 0xFFFF, "%s is not a valid slot", slot);
    }
  }

  /**
   * Announces that every node's bitmap has been resized, so the array's new size can now be exposed
   * to clients. This message type comes from Linux's md-cluster. Arrays in mirrorctl neither send
   * this message nor act on it, because the superblocks convey the same information.
   */
  @Internal
  record ChangeCapacity(long sectors) implements Fact {
    public ChangeCapacity {
      checkSectors(sectors);
    }
  }

  private static void checkNumber(int number) {
    checkArgument(number >= 0 && number < Bits256.SIZE, "member number %s not in 0..255", number);
  }

  private static void checkSectors(long sectors) {
    checkArgument(sectors > 0, "bad size of %s sectors", sectors);
  }

  private static void checkEvents(long events) {
    checkArgument(events >= 0, "invalid event count %s", events);
  }
}
