package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.Nexus.PendingAbort;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/** A task management function that an initiator has requested, and its outcome. */
final class TaskManagementRequest implements IscsiMessage {
  private static final System.Logger LOG = System.getLogger(TaskManagementRequest.class.getName());

  static final int ABORT_TASK = 1;
  static final int ABORT_TASK_SET = 2;
  static final int CLEAR_TASK_SET = 4;
  static final int LOGICAL_UNIT_RESET = 5;
  static final int TARGET_WARM_RESET = 6;
  static final int TARGET_COLD_RESET = 7;

  private static final int DONE = 0;
  private static final int NO_TASK = 1;
  private static final int NO_UNIT = 2;
  private static final int NOT_SUPPORTED = 5;
  private static final int REJECTED = 255;

  private final int function;
  private final int tag;
  private final long lun;
  private final int referencedTag;
  private final boolean referencesUnseen;

  /** The abort or reset in progress, or null if the function cannot be performed. */
  private @Nullable PendingAbort pendingAbort;

  private boolean found;

  /**
   * The commands to abort, all of which have already been dispatched. The list holds command
   * objects rather than tags, because later commands may reuse the tags.
   */
  private List<IscsiTask> tasks = List.of();

  /** The response code, which is valid once the function has run. */
  private int response = REJECTED;

  /**
   * Creates the request from the PDU header that was just read.
   *
   * @param window the session's command window. If the function aborts a command that has not
   *     arrived, the window stops waiting for that command (RFC 7143, 11.6.1).
   */
  TaskManagementRequest(PduReader pdu, CommandWindow window) {
    function = pdu.flags() & 0x7f;
    tag = pdu.u32(PduConstants.TASK_TAG);
    lun = pdu.u64(PduConstants.LUN);
    referencedTag = pdu.u32(PduConstants.REFERENCED_TAG);
    int number = pdu.u32(PduConstants.REF_CMD_SN);
    referencesUnseen =
        number - window.expCmdSn() >= 0
            && number - window.maxCmdSn() <= 0
            && number - pdu.u32(PduConstants.CMD_SN) < 0;
    if (function == ABORT_TASK && referencesUnseen) {
      window.skip(number);
    }
  }

  int tag() {
    return tag;
  }

  int response() {
    return response;
  }

  /** Returns whether this task management request ends all sessions of the target. */
  boolean endsSessions() {
    return function == TARGET_COLD_RESET && response == DONE;
  }

  /**
   * Returns whether this task management request aborts the given command. The command must come
   * from the same initiator as this request.
   */
  boolean affects(IscsiTask task) {
    return switch (function) {
      case ABORT_TASK -> task.tag() == referencedTag;
      case ABORT_TASK_SET, CLEAR_TASK_SET, LOGICAL_UNIT_RESET -> task.lun() == lun;
      case TARGET_WARM_RESET, TARGET_COLD_RESET -> true;
      default -> false;
    };
  }

  /**
   * Starts the task management function without blocking. Commands that the session accepts after
   * this call are not affected.
   *
   * @param foundTask whether an affected command was still waiting for data and has therefore been
   *     ended already
   * @param unanswered all commands of the session that have not been answered yet
   */
  void begin(Nexus nexus, boolean foundTask, TaskTable unanswered) {
    Optional<PendingAbort> begun = Optional.of(() -> {});
    int failureResponse = NO_UNIT;
    switch (function) {
      case ABORT_TASK -> found = foundTask;
      case ABORT_TASK_SET, CLEAR_TASK_SET -> begun = nexus.abortTasks(lun);
      case LOGICAL_UNIT_RESET -> begun = nexus.reset(lun);
      case TARGET_WARM_RESET, TARGET_COLD_RESET -> begun = Optional.of(nexus.resetAll());
      default -> {
        begun = Optional.empty();
        failureResponse = NOT_SUPPORTED;
      }
    }
    pendingAbort = begun.orElse(null);
    response = failureResponse;
    if (pendingAbort != null) {
      tasks = unanswered.all().stream().filter(this::affects).toList();
      tasks.forEach(IscsiTask::cancel);
    }
  }

  /**
   * Waits until the aborted commands can no longer take effect, so that the initiator can reuse
   * their task tags.
   */
  void run(IscsiSession session) throws InterruptedException {
    if (pendingAbort == null) {
      return;
    }
    // The response stays REJECTED as long as the affected commands may still take effect.
    response = REJECTED;
    try {
      pendingAbort.await();
      for (IscsiTask task : tasks) {
        session.abort(task);
        // The aborted command's response, if there is one, must precede the task management
        // response.
        session.tasks().awaitReleased(task);
      }
      response = function == ABORT_TASK && !found ? abortTaskResponse() : DONE;
    } catch (TimeoutException e) {
      LOG.log(Level.WARNING, "{0}: {1}", session, e.getMessage());
    }
  }

  /** Returns the response code for the abort of a single command. */
  private int abortTaskResponse() {
    if (tasks.isEmpty()) {
      return referencesUnseen ? DONE : NO_TASK;
    }
    return tasks.getFirst().hasResponse() ? NO_TASK : DONE;
  }
}
