package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;
import static java.util.stream.Collectors.toSet;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.scsi.LogicalUnitProperties;
import java.io.IOException;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.json.JsonMapper;

/**
 * The stored definition of a target; see docs/reference/formats.md.
 *
 * @param name the iSCSI name of the target
 * @param mode the mode in which the heads of a cluster serve the target together, or empty if one
 *     node serves it at a time
 * @param luns the LUNs, sorted by number
 * @param initiators the initiators that may log in
 */
public record TargetRecord(
    String name,
    Optional<IscsiTargetMultipathMode> mode,
    List<Lun> luns,
    List<Initiator> initiators) {
  /** The highest LUN number. Every initiator implementation can address LUNs up to this number. */
  static final int MAX_LUN = 255;

  private static final int VERSION = 1;

  private static final JsonMapper MAPPER =
      JsonMapper.builder()
          .enable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
          .enable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
          .build();

  private record Content(int version, TargetRecord target) {}

  public TargetRecord {
    luns = ImmutableList.copyOf(luns);
    initiators = ImmutableList.copyOf(initiators);
  }

  /**
   * The mapping of an array to a LUN.
   *
   * @param array the name under which the node knew the array
   * @param uuid the UUID of the array, in the format of {@link MdUuid}
   * @param physicalBlockSize the size of the blocks that the disks write as a unit
   * @param sharedWithNbd whether NBD clients may also write to the array
   * @param atomic whether the end of the array is reserved for atomic writes; omitted from the JSON
   *     if false
   */
  public record Lun(
      int number,
      String array,
      String uuid,
      boolean thin,
      boolean removable,
      boolean readOnly,
      int blockSize,
      int physicalBlockSize,
      boolean sharedWithNbd,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonSetter(nulls = Nulls.AS_EMPTY)
          boolean atomic) {

    public Lun {
      checkArgument(number >= 0 && number <= MAX_LUN, "LUN %s", number);
      checkArgument(
          blockSize == 512 || blockSize == 4096, "unsupported block size of %s bytes", blockSize);
      uuid = MdUuid.format(MdUuid.parse(uuid));
    }

    UUID arrayUuid() {
      return MdUuid.parse(uuid);
    }

    /** Returns the properties of the LUN that initiators see. */
    LogicalUnitProperties properties() {
      return new LogicalUnitProperties(
          arrayUuid(), array, blockSize, physicalBlockSize, thin, removable, readOnly, atomic);
    }

    /**
     * Returns whether this LUN is allowed to use the named instance of its array. Two instances of
     * the same array can run concurrently under different names. An instance that was assembled
     * with {@code --readonly} might have older data than the other instance.
     */
    public boolean canBeServedFrom(String name, boolean assembledReadOnly) {
      return !assembledReadOnly || (readOnly && name.equals(array));
    }

    /** Returns a map request that recreates this LUN with the same number and options. */
    TargetChangeRequest.Map toMapRequest(String target) {
      return TargetChangeRequest.Map.builder(target, array)
          .lun(number)
          .thin(thin)
          .removable(removable)
          .readOnly(readOnly)
          .blockSize(blockSize)
          .sharedWithNbd(sharedWithNbd)
          .atomic(atomic)
          .build();
    }

    /** Returns whether the given map request would create this LUN. */
    boolean matches(TargetChangeRequest.Map request) {
      return request.array().equals(array)
          && request.lun().orElse(number) == number
          && request.thin().orElse(thin) == thin
          && request.blockSize().orElse(blockSize) == blockSize
          && request.removable() == removable
          && request.readOnly() == readOnly
          && request.sharedWithNbd() == sharedWithNbd
          && request.atomic() == atomic;
    }
  }

  /**
   * An initiator that may log in.
   *
   * @param name the name of the initiator, or {@link TargetChangeRequest#ANY}
   * @param generated the credentials that apply without {@code chap}; omitted from the JSON if
   *     empty, because release 0.6 rejects the key
   */
  public record Initiator(
      String name,
      Optional<ChapCredential> chap,
      Optional<ChapCredential> mutual,
      @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<GeneratedSecret> generated) {
    public Initiator {
      name = TargetChangeRequest.initiatorName(name);
    }

    /** Creates an entry without a generated secret. */
    public Initiator(String name, Optional<ChapCredential> chap, Optional<ChapCredential> mutual) {
      this(name, chap, mutual, Optional.empty());
    }

    boolean hasSecret() {
      return chap.isPresent() || generated.isPresent();
    }

    /** Returns the part of this entry that a configuration file can express. */
    Initiator withoutGenerated() {
      return new Initiator(name, chap, mutual);
    }

    static Initiator of(String name, GeneratedSecret secret) {
      return new Initiator(name, Optional.empty(), Optional.empty(), Optional.of(secret));
    }

    /** Returns the initiator entry that the given allow request adds to a target. */
    static Initiator of(TargetChangeRequest.Allow request) {
      return new Initiator(request.initiator(), request.chap(), request.mutual());
    }
  }

  /**
   * A CHAP user name and the location of its secret.
   *
   * @param secretFile the absolute path of the file that contains the secret; the secret is not
   *     stored anywhere else
   */
  public record ChapCredential(String user, String secretFile) {
    private static final int MAX_USER_LENGTH = 255;

    public ChapCredential {
      checkArgument(
          !user.isEmpty()
              && user.length() <= MAX_USER_LENGTH
              && user.chars().noneMatch(c -> c <= ' ' || c == 127),
          "a CHAP user is 1 to %s characters without spaces, not \"%s\"",
          MAX_USER_LENGTH,
          user);
      checkArgument(secretFile.startsWith("/"), "%s is not an absolute path", secretFile);
    }
  }

  /** Returns whether several heads serve this target together. */
  boolean hasMode() {
    return mode.isPresent();
  }

  /**
   * Returns whether the target's mode lets several heads write concurrently; see {@link
   * IscsiTargetMultipathMode#needsWriteOrdering}.
   */
  boolean needsWriteOrdering() {
    return mode.filter(IscsiTargetMultipathMode::needsWriteOrdering).isPresent();
  }

  /** Returns the LUN to which the array is mapped, if any. */
  Optional<Lun> lun(UUID array) {
    return luns.stream().filter(lun -> lun.arrayUuid().equals(array)).findFirst();
  }

  /** Returns the LUN with the given number, if any. */
  Optional<Lun> lun(int number) {
    return luns.stream().filter(lun -> lun.number() == number).findFirst();
  }

  /** Returns the numbers of this target's LUNs. */
  Set<Integer> lunNumbers() {
    return luns.stream().map(Lun::number).collect(toSet());
  }

  /**
   * Returns the entry that applies to an initiator. An entry with the initiator's name takes
   * precedence over the wildcard entry.
   */
  Optional<Initiator> entryFor(String initiator) {
    return entry(initiator).or(() -> entry(TargetChangeRequest.ANY));
  }

  /** Returns the initiator entry with exactly the given name, if any. */
  Optional<Initiator> entry(String initiator) {
    return initiators.stream().filter(one -> one.name().equals(initiator)).findFirst();
  }

  /** Returns an entry as it replaces the present one, whose generated secret it may keep. */
  Initiator keepingSecret(Initiator wanted) {
    return entry(wanted.name()).filter(old -> old.withoutGenerated().equals(wanted)).orElse(wanted);
  }

  TargetRecord with(Lun lun) {
    return withLuns(
        ImmutableList.sortedCopyOf(
            Comparator.comparingInt(Lun::number),
            ImmutableList.<Lun>builder().addAll(luns).add(lun).build()));
  }

  TargetRecord without(Lun lun) {
    return withLuns(luns.stream().filter(one -> !one.equals(lun)).toList());
  }

  private TargetRecord withLuns(List<Lun> newLuns) {
    return new TargetRecord(name, mode, newLuns, initiators);
  }

  /** Returns a copy that retains only the LUNs in the given list. */
  TargetRecord retainingLuns(List<Lun> retained) {
    return withLuns(luns.stream().filter(retained::contains).toList());
  }

  TargetRecord with(Initiator initiator) {
    return new TargetRecord(
        name,
        mode,
        luns,
        ImmutableList.<Initiator>builder()
            .addAll(without(initiator.name()).initiators)
            .add(initiator)
            .build());
  }

  TargetRecord withInitiators(List<Initiator> entries) {
    return new TargetRecord(name, mode, luns, entries);
  }

  TargetRecord without(String initiator) {
    return new TargetRecord(
        name,
        mode,
        luns,
        initiators.stream().filter(one -> !one.name().equals(initiator)).toList());
  }

  /** Returns the stored form of this record. */
  String encode() {
    return MAPPER.writeValueAsString(new Content(VERSION, this));
  }

  /**
   * Parses the stored form of a record.
   *
   * @throws IOException if the text is invalid; the message describes the problem
   */
  static TargetRecord decode(String text) throws IOException {
    try {
      Content content = MAPPER.readValue(text, Content.class);
      checkArgument(
          content.version() == VERSION,
          "the record has the unsupported version %s",
          content.version());
      return requireNonNull(content.target(), "the record contains no target");
    } catch (JacksonException e) {
      throw new IOException(e.getOriginalMessage(), e);
    } catch (IllegalArgumentException | NullPointerException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}
