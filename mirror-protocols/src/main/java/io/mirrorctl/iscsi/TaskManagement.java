package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.Nexus.Ending;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/** A task management function that an initiator wants, and what came of it. */
final class TaskManagement implements Message {
  private static final System.Logger LOG = System.getLogger(TaskManagement.class.getName());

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

  /** What has begun to end; null if it cannot be done. */
  private @Nullable Ending ending;

  private boolean found;

  /** What it ends of its session and is handed on already: later others may have these tags. */
  private List<IscsiTask> tasks = List.of();

  /** What it is answered with, once it has run. */
  private int response = REJECTED;

  /**
   * Takes the function whose header was read.
   *
   * @param window of its session, which does not wait for a command that is aborted before it was
   *     sent (RFC 7143, 11.6.1)
   */
  TaskManagement(PduReader pdu, CommandWindow window) {
    function = pdu.flags() & 0x7f;
    tag = pdu.u32(Pdu.TASK_TAG);
    lun = pdu.u64(Pdu.LUN);
    referencedTag = pdu.u32(Pdu.REFERENCED_TAG);
    int number = pdu.u32(Pdu.REFERENCED_NUMBER);
    referencesUnseen =
        number - window.expected() >= 0
            && number - window.highest() <= 0
            && number - pdu.u32(Pdu.COMMAND_NUMBER) < 0;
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

  /** Whether all sessions of the target end with it. */
  boolean endsSessions() {
    return function == TARGET_COLD_RESET && response == DONE;
  }

  /** Whether it ends this command, of the same initiator. */
  boolean concerns(IscsiTask task) {
    return switch (function) {
      case ABORT_TASK -> task.tag() == referencedTag;
      case ABORT_TASK_SET, CLEAR_TASK_SET, LOGICAL_UNIT_RESET -> task.lun() == lun;
      case TARGET_WARM_RESET, TARGET_COLD_RESET -> true;
      default -> false;
    };
  }

  /**
   * Begins it, without waiting: commands that are taken later are not concerned.
   *
   * @param foundTask whether a command that it concerns has ended as it had not all its data
   * @param unanswered all commands of the session that are not answered yet
   */
  void begin(Nexus nexus, boolean foundTask, TaskTable unanswered) {
    Optional<Ending> begun = Optional.of(() -> {});
    int otherwise = NO_UNIT;
    switch (function) {
      case ABORT_TASK -> found = foundTask;
      case ABORT_TASK_SET, CLEAR_TASK_SET -> begun = nexus.abortTasks(lun);
      case LOGICAL_UNIT_RESET -> begun = nexus.reset(lun);
      case TARGET_WARM_RESET, TARGET_COLD_RESET -> begun = Optional.of(nexus.resetAll());
      default -> {
        begun = Optional.empty();
        otherwise = NOT_SUPPORTED;
      }
    }
    ending = begun.orElse(null);
    response = otherwise;
    if (ending != null) {
      tasks = unanswered.all().stream().filter(this::concerns).toList();
      tasks.forEach(IscsiTask::cancel);
    }
  }

  /**
   * Returns when nothing that it ends does anything any more, and the initiator can use the tags
   * again.
   */
  void run(IscsiSession session) throws InterruptedException {
    if (ending == null) {
      return;
    }
    response = REJECTED; // what it ends may take effect yet
    try {
      ending.await();
      for (IscsiTask task : tasks) {
        session.abort(task);
        session.tasks().awaitOver(task); // as its response, if there is one, goes before this one
      }
      response = function == ABORT_TASK && !found ? aborted() : DONE;
    } catch (TimeoutException e) {
      LOG.log(Level.WARNING, "{0}: {1}", session, e.getMessage());
    }
  }

  /** What is to be said of the one command that was to end. */
  private int aborted() {
    if (tasks.isEmpty()) {
      return referencesUnseen ? DONE : NO_TASK;
    }
    return tasks.getFirst().isAnswered() ? NO_TASK : DONE;
  }
}
