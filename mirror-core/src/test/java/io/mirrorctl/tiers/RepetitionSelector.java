package io.mirrorctl.tiers;

import static com.google.common.base.Preconditions.checkState;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.platform.commons.support.AnnotationSupport.findRepeatableAnnotations;
import static org.junit.platform.commons.support.AnnotationSupport.isAnnotated;

import com.google.common.hash.Hashing;
import java.lang.reflect.Method;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;
import org.junit.platform.engine.UniqueId;

/**
 * A condition that skips the {@linkplain Repetition repetitions} outside the {@link Shard} that
 * {@code -Dtest.repetitions} selects. {@code -Dtest.salt=TEXT} distributes them differently among
 * the shards. A repetition fails if the test that it repeats is not part of every CI run.
 */
final class RepetitionSelector implements ExecutionCondition {
  /** {@code .ci/reports} recognizes skipped repetitions by this reason. */
  private static final String REASON = "left to .ci/long";

  static final String LONG_TIER = "nightly";

  private static final ConditionEvaluationResult RUN =
      ConditionEvaluationResult.enabled("selected");

  @Override
  public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
    if (!isRepetition(context)) {
      return RUN;
    }
    Shard shard =
        Shard.parse(context.getConfigurationParameter(Shard.REPETITIONS).orElse(Shard.EVERYTHING));
    String key = context.getConfigurationParameter("test.salt").orElse("") + context.getUniqueId();
    return shard.contains(Hashing.sha256().hashString(key, UTF_8).asLong())
        ? RUN
        : ConditionEvaluationResult.disabled(REASON);
  }

  /** Each invocation of a parameterized test is selected separately. */
  private static boolean isRepetition(ExtensionContext context) {
    Method method = context.getRequiredTestMethod();
    UniqueId.Segment segment = UniqueId.parse(context.getUniqueId()).getLastSegment();
    boolean isTemplate = segment.getType().equals("test-template");
    Repetition repetition = method.getAnnotation(Repetition.class);
    if (repetition != null) {
      checkState(
          alwaysRuns(context.getRequiredTestClass(), repetition.of()),
          "%s repeats %s, which must be a test of the same class that every CI run includes",
          method.getName(),
          repetition.of());
      return !isTemplate;
    }
    int kept = method.getAnnotation(RepetitionsAfter.class).value();
    checkState(
        kept >= 1 && segment.getType().startsWith("test-template"),
        "%s must be a parameterized test that keeps at least one invocation",
        method.getName());
    return !isTemplate && Integer.parseInt(segment.getValue().replace("#", "")) > kept;
  }

  private static boolean alwaysRuns(Class<?> type, String test) {
    return ReflectionSupport.streamMethods(
            type, method -> method.getName().equals(test), HierarchyTraversalMode.TOP_DOWN)
        .filter(method -> isAnnotated(method, Testable.class))
        .filter(method -> !isAnnotated(method, Repetition.class))
        .anyMatch(method ->
            findRepeatableAnnotations(method, Tag.class).stream()
                .noneMatch(tag -> tag.value().equals(LONG_TIER)));
  }
}
