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

/** What an operator changes about a target, as it comes over the control socket. */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "change")
public sealed interface TargetChange {
  /** Stands for every initiator. */
  String ANY = "any";

  /** The name of the target. */
  String target();

  /** The command as it was typed, without options. */
  default String typed() {
    String what =
        switch (this) {
          case Create _ -> "create %s";
          case Delete _ -> "delete %s";
          case Map map -> "map %s " + map.array();
          case Unmap unmap -> "unmap %s " + unmap.lun();
          case Allow allow -> "allow %s " + allow.initiator();
          case Deny deny -> "deny %s " + deny.initiator();
        };
    return "target " + what.formatted(target());
  }

  /**
   * A new target, which has no LUNs and lets nobody in.
   *
   * @param mode how the heads of a cluster serve it together; empty if one node at a time does
   */
  @JsonTypeName("create")
  record Create(String target, Optional<TargetMode> mode) implements TargetChange {
    public Create {
      target = IscsiName.of(target);
    }

    /** A target that one node at a time serves. */
    public Create(String target) {
      this(target, Optional.empty());
    }
  }

  /** The end of a target. */
  @JsonTypeName("delete")
  record Delete(String target) implements TargetChange {
    public Delete {
      target = IscsiName.of(target);
    }
  }

  /**
   * An array becomes a LUN.
   *
   * @param lun if left out, the array's previous number or an unused one
   * @param thin whether initiators can give space back; if the array can, if left out
   * @param blockSize 512 or 4096; if left out, the LUN's previous size or else the array's
   * @param sharedWithNbd NBD clients may go on writing to it
   * @param atomic whether it gets atomic writes, for which it becomes smaller
   * @param force what the array has in their place may be lost; with {@code moved}, outdated
   *     reservations may be cleared
   * @param moved the disks were another node's LUN, and have come here with all that was reserved
   * @param copy the disks are a copy of another LUN's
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
      implements TargetChange {
    public Map {
      target = IscsiName.of(target);
      checkArgument(
          lun.orElse(0) >= 0 && lun.orElse(0) <= TargetRecord.HIGHEST_LUN,
          "LUN %s: a number from 0 to %s is needed",
          lun.orElse(0),
          TargetRecord.HIGHEST_LUN);
      checkArgument(
          blockSize.orElse(512) == 512 || blockSize.orElse(512) == 4096,
          "blocks of %s bytes: a LUN has blocks of 512 or 4096",
          blockSize.orElse(512));
      checkArgument(!(atomic && readOnly), "a LUN that is read only has no atomic writes");
      checkArgument(!(moved && copy), "the disks have moved here, or they are a copy: not both");
    }

    /** The same with this number. */
    Map at(int number) {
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

    /** Creates a mapping with all options at their defaults. */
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

    /** Starts a mapping whose options are set by name. */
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

  /** A LUN is taken away. */
  @JsonTypeName("unmap")
  record Unmap(String target, int lun) implements TargetChange {
    public Unmap {
      target = IscsiName.of(target);
    }
  }

  /**
   * An initiator may log in.
   *
   * @param initiator its name, or {@link #ANY}
   * @param chap what it has to prove
   * @param mutual what the target proves to it
   */
  @JsonTypeName("allow")
  record Allow(
      String target,
      String initiator,
      Optional<TargetRecord.Proof> chap,
      Optional<TargetRecord.Proof> mutual)
      implements TargetChange {
    public Allow {
      target = IscsiName.of(target);
      initiator = initiatorName(initiator);
      checkArgument(
          mutual.isEmpty() || chap.isPresent(),
          "the target proves who it is only to an initiator that does so too; give the user and secret of both");
    }

    /** Nobody has to prove anything. */
    public Allow(String target, String initiator) {
      this(target, initiator, Optional.empty(), Optional.empty());
    }
  }

  /** An initiator may not log in any longer. */
  @JsonTypeName("deny")
  record Deny(String target, String initiator) implements TargetChange {
    public Deny {
      target = IscsiName.of(target);
      initiator = initiatorName(initiator);
    }
  }

  /**
   * The name of an initiator, or {@link #ANY}.
   *
   * @throws IllegalArgumentException if it is neither
   */
  static String initiatorName(String text) {
    return text.equals(ANY) ? text : IscsiName.ofInitiator(text);
  }
}
