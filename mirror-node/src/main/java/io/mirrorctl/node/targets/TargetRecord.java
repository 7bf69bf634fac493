package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;
import static java.util.stream.Collectors.toSet;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.scsi.UnitShape;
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
 * A target as it is kept: docs/reference/formats.md.
 *
 * @param name its iSCSI name
 * @param mode how the heads of a cluster serve it together; empty if one node at a time does
 * @param luns by number
 * @param initiators that may log in
 */
public record TargetRecord(
    String name, Optional<TargetMode> mode, List<Lun> luns, List<Initiator> initiators) {
  /** No LUN has a higher number: so far all initiators can count. */
  static final int HIGHEST_LUN = 255;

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
   * An array as a LUN.
   *
   * @param array under which name the node knew it
   * @param uuid which array it is, as {@link MdUuid} writes it
   * @param physicalBlockSize what the disks write at once
   * @param sharedWithNbd whether NBD clients may write to it as well
   * @param atomic whether the end of the array is taken for atomic writes; left out if not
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
      checkArgument(number >= 0 && number <= HIGHEST_LUN, "LUN %s", number);
      checkArgument(blockSize == 512 || blockSize == 4096, "blocks of %s bytes", blockSize);
      uuid = MdUuid.format(MdUuid.parse(uuid));
    }

    UUID arrayUuid() {
      return MdUuid.parse(uuid);
    }

    /** As initiators see it. */
    UnitShape shape() {
      return new UnitShape(
          arrayUuid(), array, blockSize, physicalBlockSize, thin, removable, readOnly, atomic);
    }

    /**
     * Whether it can be served from its array as that is in use under a name. If that was assembled
     * with {@code --readonly}, the data may be older than under another name.
     */
    public boolean takes(String name, boolean assembledReadOnly) {
      return !assembledReadOnly || (readOnly && name.equals(array));
    }

    /** Returns the command that creates exactly this LUN. */
    TargetChange.Map command(String target) {
      return TargetChange.Map.builder(target, array)
          .lun(number)
          .thin(thin)
          .removable(removable)
          .readOnly(readOnly)
          .blockSize(blockSize)
          .sharedWithNbd(sharedWithNbd)
          .atomic(atomic)
          .build();
    }

    /** Whether this is what such a command makes. */
    boolean isWhat(TargetChange.Map wanted) {
      return wanted.array().equals(array)
          && wanted.lun().orElse(number) == number
          && wanted.thin().orElse(thin) == thin
          && wanted.blockSize().orElse(blockSize) == blockSize
          && wanted.removable() == removable
          && wanted.readOnly() == readOnly
          && wanted.sharedWithNbd() == sharedWithNbd
          && wanted.atomic() == atomic;
    }
  }

  /**
   * An initiator that may log in.
   *
   * @param name of an initiator, or {@link TargetChange#ANY}
   */
  public record Initiator(String name, Optional<Proof> chap, Optional<Proof> mutual) {
    public Initiator {
      name = TargetChange.initiatorName(name);
    }

    /** What such a command makes. */
    static Initiator of(TargetChange.Allow wanted) {
      return new Initiator(wanted.initiator(), wanted.chap(), wanted.mutual());
    }
  }

  /**
   * A name for CHAP, and where its secret is.
   *
   * @param secretFile absolute; the secret itself is kept nowhere else
   */
  public record Proof(String user, String secretFile) {
    private static final int LONGEST_USER = 255;

    public Proof {
      checkArgument(
          !user.isEmpty()
              && user.length() <= LONGEST_USER
              && user.chars().noneMatch(c -> c <= ' ' || c == 127),
          "a CHAP user is 1 to %s signs without blanks, not \"%s\"",
          LONGEST_USER,
          user);
      checkArgument(secretFile.startsWith("/"), "%s is no absolute path", secretFile);
    }
  }

  /** Whether several heads serve it together. */
  boolean hasMode() {
    return mode.isPresent();
  }

  /** See {@link TargetMode#needsOrder}. */
  boolean needsOrder() {
    return mode.filter(TargetMode::needsOrder).isPresent();
  }

  /** The LUN that an array is. */
  Optional<Lun> lun(UUID array) {
    return luns.stream().filter(lun -> lun.arrayUuid().equals(array)).findFirst();
  }

  /** The LUN with this number. */
  Optional<Lun> lun(int number) {
    return luns.stream().filter(lun -> lun.number() == number).findFirst();
  }

  /** Those of its LUNs. */
  Set<Integer> numbers() {
    return luns.stream().map(Lun::number).collect(toSet());
  }

  /** The entry that counts for an initiator: its own before the one for all. */
  Optional<Initiator> entryFor(String initiator) {
    return entry(initiator).or(() -> entry(TargetChange.ANY));
  }

  /** The entry with exactly this name. */
  Optional<Initiator> entry(String initiator) {
    return initiators.stream().filter(one -> one.name().equals(initiator)).findFirst();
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

  private TargetRecord withLuns(List<Lun> now) {
    return new TargetRecord(name, mode, now, initiators);
  }

  /** Without LUNs that are not among these. */
  TargetRecord keeping(List<Lun> known) {
    return withLuns(luns.stream().filter(known::contains).toList());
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

  TargetRecord allowingOnly(List<Initiator> entries) {
    return new TargetRecord(name, mode, luns, entries);
  }

  TargetRecord without(String initiator) {
    return new TargetRecord(
        name,
        mode,
        luns,
        initiators.stream().filter(one -> !one.name().equals(initiator)).toList());
  }

  /** The text that is kept. */
  String encode() {
    return MAPPER.writeValueAsString(new Content(VERSION, this));
  }

  /**
   * Reads one.
   *
   * @throws IOException saying what is wrong with the text
   */
  static TargetRecord decode(String text) throws IOException {
    try {
      Content content = MAPPER.readValue(text, Content.class);
      checkArgument(content.version() == VERSION, "its version is %s", content.version());
      return requireNonNull(content.target(), "no target is in it");
    } catch (JacksonException e) {
      throw new IOException(e.getOriginalMessage(), e);
    } catch (IllegalArgumentException | NullPointerException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}
