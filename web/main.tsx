import './parts/theme.css';
import './parts/base.css';
import { render } from 'preact';
import { App } from './app.tsx';

render(<App />, document.body);
