package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import com.fasterxml.jackson.annotation.Nulls;
import io.mirrorctl.iscsi.IscsiName;
import java.util.Optional;
import java.util.OptionalInt;

/** An operator's request to change a target, as it is sent over the control socket. */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "change")
public sealed interface TargetChangeRequest {
  /** The wildcard that matches every initiator. */
  String ANY = "any";

  /** Returns the name of the target. */
  String target();

  /** Returns the command as the operator typed it, without options. */
  default String typed() {
    return switch (this) {
      case Create _ -> "target create " + target();
      case Delete _ -> "target delete " + target();
      case Map map -> "target map %s %s".formatted(target(), map.array());
      case Unmap unmap -> "target unmap %s %s".formatted(target(), unmap.lun());
      case Allow allow -> "target allow %s %s".formatted(target(), allow.initiator());
      case Deny deny -> "target deny %s %s".formatted(target(), deny.initiator());
    };
  }

  /**
   * A request to create a target, which initially has no LUNs and allows no initiators.
   *
   * @param mode how the heads of a cluster serve the target together; empty if one node at a time
   *     serves it
   */
  @JsonTypeName("create")
  record Create(String target, Optional<IscsiTargetMultipathMode> mode)
      implements TargetChangeRequest {
    public Create {
      target = IscsiName.of(target);
    }

    /** Creates a request for a failover target, which is served by one node at a time. */
    public Create(String target) {
      this(target, Optional.empty());
    }
  }

  /** A request to delete a target. */
  @JsonTypeName("delete")
  record Delete(String target) implements TargetChangeRequest {
    public Delete {
      target = IscsiName.of(target);
    }
  }

  /**
   * A request to map an array as a LUN.
   *
   * @param lun the LUN number; by default, the array's previous number or an unused one
   * @param thin whether initiators can discard blocks; by default, true if the array supports
   *     discard
   * @param blockSize 512 or 4096; by default, the LUN's previous block size or else the array's
   * @param sharedWithNbd whether NBD clients may continue to write to the array
   * @param atomic whether the LUN supports atomic writes, which reduces its size
   * @param force whether to proceed even if data in the area needed for atomic writes is lost.
   *     Together with {@code moved}, this flag also allows outdated reservations to be cleared
   * @param moved whether the disks were another node's LUN and have moved here with their
   *     reservations
   * @param copy whether the disks are a copy of another LUN's disks
   */
  @JsonTypeName("map")
  record Map(
      String target,
      String array,
      OptionalInt lun,
      Optional<Boolean> thin,
      boolean removable,
      boolean readOnly,
      OptionalInt blockSize,
      boolean sharedWithNbd,
      @JsonSetter(nulls = Nulls.AS_EMPTY) boolean atomic,
      @JsonSetter(nulls = Nulls.AS_EMPTY) boolean force,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonSetter(nulls = Nulls.AS_EMPTY)
          boolean moved,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonSetter(nulls = Nulls.AS_EMPTY)
          boolean copy)
      implements TargetChangeRequest {
    public Map {
      target = IscsiName.of(target);
      checkArgument(
          lun.orElse(0) >= 0 && lun.orElse(0) <= TargetRecord.MAX_LUN,
          "LUN %s: the number must be from 0 to %s",
          lun.orElse(0),
          TargetRecord.MAX_LUN);
      checkArgument(
          blockSize.orElse(512) == 512 || blockSize.orElse(512) == 4096,
          "blocks of %s bytes: the block size of a LUN must be 512 or 4096",
          blockSize.orElse(512));
      checkArgument(!(atomic && readOnly), "a read-only LUN cannot have atomic writes");
      checkArgument(!(moved && copy), "the disks can be either moved or a copy, but not both");
    }

    /** Returns a copy of this request with the given LUN number. */
    Map withLun(int number) {
      return new Map(
          target,
          array,
          OptionalInt.of(number),
          thin,
          removable,
          readOnly,
          blockSize,
          sharedWithNbd,
          atomic,
          force,
          moved,
          copy);
    }

    /** Creates a map request with all options at their defaults. */
    public Map(String target, String array) {
      this(new Builder(target, array));
    }

    private Map(Builder from) {
      this(
          from.target,
          from.array,
          from.lun,
          from.thin,
          from.removable,
          from.readOnly,
          from.blockSize,
          from.sharedWithNbd,
          from.atomic,
          from.force,
          from.moved,
          from.copy);
    }

    /** Returns a builder for a map request. */
    public static Builder builder(String target, String array) {
      return new Builder(target, array);
    }

    /** Collects the options of a {@link Map}. An option that is not set keeps its default. */
    public static final class Builder {
      private final String target;
      private final String array;
      private OptionalInt lun = OptionalInt.empty();
      private Optional<Boolean> thin = Optional.empty();
      private boolean removable;
      private boolean readOnly;
      private OptionalInt blockSize = OptionalInt.empty();
      private boolean sharedWithNbd;
      private boolean atomic;
      private boolean force;
      private boolean moved;
      private boolean copy;

      private Builder(String target, String array) {
        this.target = target;
        this.array = array;
      }

      public Builder lun(int value) {
        lun = OptionalInt.of(value);
        return this;
      }

      public Builder thin(boolean value) {
        thin = Optional.of(value);
        return this;
      }

      public Builder removable(boolean value) {
        removable = value;
        return this;
      }

      public Builder readOnly(boolean value) {
        readOnly = value;
        return this;
      }

      public Builder blockSize(int value) {
        blockSize = OptionalInt.of(value);
        return this;
      }

      public Builder sharedWithNbd(boolean value) {
        sharedWithNbd = value;
        return this;
      }

      public Builder atomic(boolean value) {
        atomic = value;
        return this;
      }

      public Builder force(boolean value) {
        force = value;
        return this;
      }

      public Builder moved(boolean value) {
        moved = value;
        return this;
      }

      public Builder copy(boolean value) {
        copy = value;
        return this;
      }

      public Map build() {
        return new Map(this);
      }
    }
  }

  /** A request to unmap a LUN. */
  @JsonTypeName("unmap")
  record Unmap(String target, int lun) implements TargetChangeRequest {
    public Unmap {
      target = IscsiName.of(target);
    }
  }

  /**
   * A request to allow an initiator to log in.
   *
   * @param initiator the initiator's name, or {@link #ANY}
   * @param chap the CHAP credentials with which the initiator must authenticate
   * @param mutual the CHAP credentials with which the target authenticates to the initiator
   */
  @JsonTypeName("allow")
  record Allow(
      String target,
      String initiator,
      Optional<TargetRecord.ChapCredential> chap,
      Optional<TargetRecord.ChapCredential> mutual)
      implements TargetChangeRequest {
    public Allow {
      target = IscsiName.of(target);
      initiator = initiatorName(initiator);
      checkArgument(
          mutual.isEmpty() || chap.isPresent(),
          "mutual CHAP requires the initiator to authenticate too; give the user and"
              + " secret of both");
    }

    /**
     * Creates a request without credentials. The initiator needs the secret that {@code mirrorctl
     * target allow} generates, unless the node has turned authentication off for iSCSI.
     */
    public Allow(String target, String initiator) {
      this(target, initiator, Optional.empty(), Optional.empty());
    }
  }

  /** A request to revoke an initiator's permission to log in. */
  @JsonTypeName("deny")
  record Deny(String target, String initiator) implements TargetChangeRequest {
    public Deny {
      target = IscsiName.of(target);
      initiator = initiatorName(initiator);
    }
  }

  /**
   * Validates and returns the name of an initiator, or {@link #ANY}.
   *
   * @throws IllegalArgumentException if the text is neither
   */
  static String initiatorName(String text) {
    return text.equals(ANY) ? text : IscsiName.ofInitiator(text);
  }
}
