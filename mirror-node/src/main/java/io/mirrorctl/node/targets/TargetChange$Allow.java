package io.mirrorctl.node.targets;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import java.util.List;
import java.util.Optional;

/**
 * The class that programs compiled against an earlier release know as {@code TargetChange.Allow}.
 * {@link WantedTarget} converts it. In source code, that name denotes {@link
 * TargetChangeRequest.Allow} itself.
 *
 * @deprecated Use {@link TargetChangeRequest.Allow}.
 */
@Deprecated
public record TargetChange$Allow(
    String target,
    String initiator,
    Optional<TargetRecord.Proof> chap,
    Optional<TargetRecord.Proof> mutual) {
  public TargetChange$Allow {
    var checked = new TargetChangeRequest.Allow(target, initiator, chap, mutual);
    target = checked.target();
    initiator = checked.initiator();
  }

  /** Creates a request that allows the initiator to log in without authentication. */
  public TargetChange$Allow(String target, String initiator) {
    this(target, initiator, Optional.empty(), Optional.empty());
  }

  /** Returns the command as the operator would type it, without options. */
  public String typed() {
    return request().typed();
  }

  /** Copies a list whose elements are of this class or are requests already. */
  static ImmutableList<TargetChangeRequest.Allow> requests(List<?> elements) {
    return elements.stream()
        .map(one ->
            one instanceof TargetChange$Allow old ? old.request() : (TargetChangeRequest.Allow) one)
        .collect(toImmutableList());
  }

  private TargetChangeRequest.Allow request() {
    return new TargetChangeRequest.Allow(target, initiator, chap, mutual);
  }
}
