package io.mirrorctl.node.targets;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * The class that programs compiled against an earlier release know as {@code TargetChange.Map}.
 * {@link WantedTarget} converts it. In source code, that name denotes {@link
 * TargetChangeRequest.Map} itself.
 *
 * @deprecated Use {@link TargetChangeRequest.Map}.
 */
@Deprecated
public record TargetChange$Map(
    String target,
    String array,
    OptionalInt lun,
    Optional<Boolean> thin,
    boolean removable,
    boolean readOnly,
    OptionalInt blockSize,
    boolean sharedWithNbd,
    boolean atomic,
    boolean force,
    boolean moved,
    boolean copy) {
  public TargetChange$Map {
    target =
        new TargetChangeRequest.Map(
                target,
                array,
                lun,
                thin,
                removable,
                readOnly,
                blockSize,
                sharedWithNbd,
                atomic,
                force,
                moved,
                copy)
            .target();
  }

  /** Creates a request for disks that are neither moved nor a copy. */
  public TargetChange$Map(
      String target,
      String array,
      OptionalInt lun,
      Optional<Boolean> thin,
      boolean removable,
      boolean readOnly,
      OptionalInt blockSize,
      boolean sharedWithNbd,
      boolean atomic,
      boolean force) {
    this(
        target,
        array,
        lun,
        thin,
        removable,
        readOnly,
        blockSize,
        sharedWithNbd,
        atomic,
        force,
        false,
        false);
  }

  /** Creates a request with all options at their defaults. */
  public TargetChange$Map(String target, String array) {
    this(
        target,
        array,
        OptionalInt.empty(),
        Optional.empty(),
        false,
        false,
        OptionalInt.empty(),
        false,
        false,
        false);
  }

  /** Returns the command as the operator would type it, without options. */
  public String typed() {
    return request().typed();
  }

  /** Copies a list whose elements are of this class or are requests already. */
  static ImmutableList<TargetChangeRequest.Map> requests(List<?> elements) {
    return elements.stream()
        .map(one ->
            one instanceof TargetChange$Map old ? old.request() : (TargetChangeRequest.Map) one)
        .collect(toImmutableList());
  }

  private TargetChangeRequest.Map request() {
    return new TargetChangeRequest.Map(
        target,
        array,
        lun,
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
}
