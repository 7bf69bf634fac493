package io.mirrorctl.planted;

import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.TestWatcher;

/**
 * An extension that skips the remaining invocations of a test as soon as one has detected a planted
 * bug. It affects only runs with the configuration parameter {@link #SYMPTOM}.
 */
public final class UntilDetected implements TestWatcher, ExecutionCondition {
  /** The text that a failure must contain to count as a detection. */
  static final String SYMPTOM = "planted.symptom";

  @Override
  public void testFailed(ExtensionContext context, Throwable failure) {
    if (context.getConfigurationParameter(SYMPTOM, failure.toString()::contains).orElse(false)) {
      detection(context).put(SYMPTOM, failure);
    }
  }

  @Override
  public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
    return detection(context).get(SYMPTOM) == null
        ? ConditionEvaluationResult.enabled("no planted bug has been detected")
        : ConditionEvaluationResult.disabled("an earlier invocation has detected the planted bug");
  }

  private static Store detection(ExtensionContext context) {
    return context.getRoot().getStore(Namespace.create(UntilDetected.class));
  }
}
