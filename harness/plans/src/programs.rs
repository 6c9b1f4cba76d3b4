//! The user's own programs in a plan: a workload that is a program or a test template, a check after the last heal,
//! and a model.

use super::{ClientCounts, Plan, Request};
use records::plan::Programs;
use records::plan::model::runnable;
use records::values::exit::Failure;
use std::path::PathBuf;
use systems::PROGRAMS;

/// How many drivers of a test template run at a time, at most. Each is a process, and most are scripts.
const MAX_DRIVERS: usize = 4;

/// Returns the programs of a request. No built-in workload has a `/` or a `.` in its name.
pub(super) fn of(request: &Request) -> Programs {
    let workload = request.workload.as_deref().filter(|name| name.contains(['/', '.']));
    Programs {
        workload: workload.map(PathBuf::from),
        check: request.check.clone(),
        model: request.model.clone(),
    }
}

/// Returns the name of the workload that a request asks for. A path stands for [`PROGRAMS`].
pub(super) fn workload_name(request: &Request) -> Option<&str> {
    of(request).workload.map(|_| PROGRAMS).or(request.workload.as_deref())
}

impl Plan {
    /// Returns the programs with paths that do not depend on the working directory.
    pub fn anchored_programs(&self) -> Programs {
        let folder = self.directory().unwrap_or_default();
        let anchored = |path: &Option<PathBuf>| path.as_ref().map(|path| folder.join(path));
        Programs {
            workload: anchored(&self.programs.workload),
            check: anchored(&self.programs.check),
            model: anchored(&self.programs.model),
        }
    }

    /// Checks that the user's programs can be run. If the workload consists of programs, also checks that the system or
    /// the command line can provide one, and limits the clients to [`MAX_DRIVERS`].
    pub(super) fn admit_programs(&mut self) -> Result<(), Failure> {
        let Programs { workload, check, .. } = self.anchored_programs();
        // A folder is a test template.
        if let Some(path) = workload
            && !path.is_dir()
        {
            runnable("--workload", &path)?;
        }
        if let Some(path) = check {
            runnable("--check", &path)?;
        }

        if !self.has_only_programs() {
            return Ok(());
        }

        let profile = self.system().profile();
        if let Some(folder) = profile.programs.template.as_ref().filter(|path| !path.is_dir()) {
            return Err(Failure::usage(format!(
                "`programs.template`: {} is not a folder",
                folder.display()
            )));
        }

        let may_have_program = self.programs.workload.is_some()
            || profile.programs.template.is_some()
            || profile.programs.workload.is_some()
            || profile.nodes.containers.is_some();
        if !may_have_program {
            let message =
                format!("`--workload {PROGRAMS}`: system `{}` has no program", profile.name);
            return Err(Failure::usage(message)
                .hint("name one, as in `--workload ./load.py`; see `harness help assertions`"));
        }

        self.clients = ClientCounts::divide(self.clients.total().min(MAX_DRIVERS), self.nodes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::seed::Seed;

    fn resolve(workload: &str, check: Option<&str>) -> Result<Plan, String> {
        let workload = Some(workload.to_owned());
        let check = check.map(PathBuf::from);
        let request = Request { workload, check, ..Request::default() };
        Plan::resolve(&request, Seed(1)).map_err(|failure| failure.message)
    }

    #[test]
    fn a_path_is_a_program_and_a_name_is_not() {
        let plan = resolve("/bin/sh", Some("/bin/sh")).unwrap();
        assert!(plan.has_only_programs());
        assert_eq!(plan.clients.total(), MAX_DRIVERS);

        let text = serde_json::to_string(&plan).unwrap();
        assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), plan);

        let usual = resolve("kv", None).unwrap();
        assert!(
            !serde_json::to_string(&usual).unwrap().contains(PROGRAMS),
            "a plan without programs does not mention them"
        );
        assert!(
            !resolve("kv", Some("/bin/sh")).unwrap().has_only_programs(),
            "a check does not replace the workload"
        );
    }

    #[test]
    fn a_program_that_cannot_run_is_refused_at_once() {
        for (workload, check, why) in [
            ("absent.py", None, "`--workload`: cannot use"),
            ("kv", Some("/etc/passwd"), "`--check`: /etc/passwd is not an executable"),
            (PROGRAMS, None, "has no program"),
        ] {
            let error = resolve(workload, check).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }
}
